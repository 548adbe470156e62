"""The pytest fixtures in the client's README."""

import os
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.integration.python_client.readme import FILES

ONE_WAY = True
pytestmark = pytest.mark.long
# Each worker runs these tests. The second run finds nothing of the first.
MORE_TESTS = """
import pytest

@pytest.mark.parametrize("run", range(2))
def test_tables_are_empty(db, regatta_address, run):
    with open("addresses", "a") as file:
        print(regatta_address, file=file)
    assert [table.name for table in db.tables.list()] == ["flags"]
    assert "key" not in db.table("flags")
    db.table("flags")["key"] = db.table("other")["key"] = "value"
"""


def run_pytest(directory: Path, files: dict[str, str], *flags: str) -> tuple[int, str]:
    for name, code in files.items():
        (directory / name).write_text(code)
    variables = {name: value for name, value in os.environ.items() if "PYTEST" not in name}
    variables["PATH"] = f"{Path(sys.executable).parent}:{variables['PATH']}"
    variables["REGATTA_RAFT_NODE_ID"] = "not for the fixture's node"
    command = sys.executable, "-m", "pytest", f"--basetemp={directory / 'temporary'}", *flags
    done = subprocess.run(
        command, cwd=directory, env=variables, capture_output=True, text=True, check=False
    )
    return done.returncode, done.stdout + done.stderr


@pytest.mark.parametrize(("flags", "node_count"), [((), 1), (("-n2", "--dist=each"), 2)])
def test_each_worker_has_its_own_node_and_stops_it(
    tmp_path: Path, flags: tuple[str, ...], node_count: int
) -> None:
    code, output = run_pytest(tmp_path, FILES | {"test_more.py": MORE_TESTS}, *flags)
    assert code == 0, output
    assert f" {3 * node_count} passed in " in output
    ports = set(re.findall(r":(\d+)", (tmp_path / "addresses").read_text()))
    assert len(ports) == node_count
    for port in ports:
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", int(port)))


def test_failed_start_shows_log_of_node(tmp_path: Path) -> None:
    conftest = FILES["conftest.py"].replace("log-level: INFO", "log-level: LOUD")
    code, output = run_pytest(tmp_path, FILES | {"conftest.py": conftest}, "--tb=short")
    assert code == 1
    assert re.search(r"the node did not start:\nE +regatta: .*LOUD", output), output
