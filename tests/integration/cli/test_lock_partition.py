"""A cron job under `regatta lock` that loses contact with its cluster."""

import subprocess
from pathlib import Path

import pytest

from regatta.cli.exits import CONDITION_FALSE, FAILED, SUCCESS
from regatta_client import Client
from testing.daemon import Daemon
from testing.faults import proxied_cluster
from testing.network import Line
from testing.waiting import TIMEOUT_S
from tests.integration.cli.user import User, variables_of
from tests.integration.python_client.shared_node import options, stopped
from tests.integration.python_client.waiters import wait_for_waiters

pytestmark = pytest.mark.long
HOLDER = 0  # the holder's ID in the simulated network
# Every process inherits a lock on the file `busy`. One ignores SIGTERM, and one exits slowly.
JOB = """
exec 9>busy; flock 9
(trap '' TERM; sleep 600) &
while echo row; do sleep 0.1; done | timeout 600 gzip >rows.gz &
sh -c 'trap "sleep 0.1; echo cleaned; exit" TERM; echo $REGATTA_LOCK_TOKEN; sleep 600 & wait'
echo finished
"""


def test_job_is_gone_before_next_holder_starts(tmp_path: Path) -> None:
    with proxied_cluster(tmp_path, seed=0) as driver:
        driver.start()
        port = driver.network.add_line(HOLDER, 1, driver.nodes[1].port, 0.0)
        user = User(tmp_path, variables_of(driver.nodes[2]))
        words = "nightly", f"--address=127.0.0.1:{port}", "--ttl=8s", "--", "sh", "-c", JOB
        with user.start("lock", *words, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as holder:
            try:
                token = int(holder.stdout.readline())
                driver.network.do(Line.block, (HOLDER, 1))
                probe = "flock", "--nonblock", "busy", "printenv", "REGATTA_LOCK_TOKEN"
                successor = user.run("lock", "nightly", "--", *probe)
                out, err = holder.communicate(timeout=TIMEOUT_S)
            finally:
                holder.kill()
    assert successor.code == SUCCESS
    assert int(successor.out) > token
    assert (holder.returncode, out) == (FAILED, b"cleaned\n")
    assert b"not renewed in time: the command was terminated" in err


def test_failed_release_is_reported_and_keeps_exit_code(tmp_path: Path, certificate) -> None:
    with Daemon(tmp_path, certificate) as node:
        job = f"kill -KILL {node.process_id}; exit 7"
        done = User(tmp_path, variables_of(node)).run(
            "lock", "job", "--ttl=1h", "--", "sh", "-c", job
        )
    assert done.code == 7
    assert "could not release the lock job" in str(done.err)


def test_wait_timeout_keeps_its_exit_code_when_node_hangs(tmp_path: Path, certificate) -> None:
    words = "lock", "job", "--wait=3s", "--", "true"
    with Daemon(tmp_path, certificate) as node, Client(**options(node)) as db:
        db.lock("job", ttl_s=3600).acquire()
        with User(tmp_path, variables_of(node)).start(*words, stderr=subprocess.PIPE) as waiter:
            wait_for_waiters(db.table("locks"), 1)
            with stopped(node):
                _, err = waiter.communicate(timeout=TIMEOUT_S)
    assert waiter.returncode == CONDITION_FALSE
    assert b"an unknown client holds the lock job" in err
