"""Locks between the clients and nodes of earlier releases and of this version."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from regatta_client import Lock
from testing.daemon import other_build
from testing.waiting import TIMEOUT_S
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.releases import FOLDER, NEW, Feature, for_releases, install

pytestmark = pytest.mark.long
TURNS = 15

# The increment is not atomic, so two simultaneous holders would lose an update.
OLD_CLIENT = f"""
import sys, time
import regatta_client

db = regatta_client.Client(sys.argv[1], ca=sys.argv[2], timeout_s={TIMEOUT_S})
lock, data = db.lock("job", ttl_s=3600), db.table("data")
print(regatta_client.__file__, flush=True)
print(lock.acquire(0.1), lock.holder().create_revision, flush=True)
with lock:
    print(lock.token, flush=True)
    input()
for _ in range({TURNS}):
    with lock:
        count = int(data["count"])
        time.sleep(0.005)
        data["count"] = str(count + 1)
"""


@for_releases(having=Feature.LOCKS)
@pytest.mark.parametrize("server", ["old", "new"])
def test_old_and_new_clients_exclude_each_other(site: Site, release: str, server: str) -> None:
    def count(lock: Lock) -> None:
        for _ in range(TURNS):
            with lock:
                data["count"] = str(int(data["count"]) + 1)

    node = site.node("node")
    install(release if server == "old" else NEW, node)
    site.start(node)
    db = site.client(node)
    data, locks = db.table("data"), [db.lock("job", ttl_s=3600) for _ in range(3)]
    data["count"] = "0"
    python = *other_build(FOLDER / release / ".venv/bin/python"), "-I"
    command = *python, "-c", OLD_CLIENT, f"localhost:{node.port}", site.certificate.certificate_path
    with locks[0] as first:
        old = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        site.stack.enter_context(old)
        site.stack.callback(old.kill)
        module = Path(old.stdout.readline().strip())
        assert module.resolve().is_relative_to((FOLDER / release).resolve())
        assert old.stdout.readline() == f"False {first.token}\n"
    assert int(old.stdout.readline()) == first.holder().create_revision
    assert not first.acquire(0.1)
    with ThreadPoolExecutor() as pool:
        counting = pool.map(count, locks)
        old.communicate("\n", TIMEOUT_S)
        list(counting)
    assert (old.returncode, int(data["count"])) == (0, 4 * TURNS)
    assert list(db.table("locks")) == []
