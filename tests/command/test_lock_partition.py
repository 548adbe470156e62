"""A cron job under `regatta lock` whose machine is cut off from a cluster."""

import subprocess
from pathlib import Path

import pytest

from regatta.command.exits import FAILED
from regatta.command.exits import SUCCESS
from testing.faults import proxied_cluster
from testing.network import Line
from testing.waiting import TIMEOUT_S
from tests.command.user import User
from tests.command.user import variables_of

pytestmark = pytest.mark.long
HOLDER = 0  # its number in the network
# Every process inherits a lock on the file `busy`. One ignores SIGTERM, and one needs time.
JOB = """
exec 9>busy; flock 9
(trap '' TERM; sleep 600) &
while echo row; do sleep 0.1; done | timeout 600 gzip >rows.gz &
sh -c 'trap "sleep 0.1; echo cleaned; exit" TERM; echo $REGATTA_LOCK_TOKEN; sleep 600 & wait'
echo finished
"""


def test_the_job_is_gone_before_the_next_holder_starts(tmp_path: Path) -> None:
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
    assert b"not renewed in time: the command was ended" in err
