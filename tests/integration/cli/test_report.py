"""`regatta report`: what the archive contains, and what it must not contain."""

import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import KV, Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.cli.user import User

pytestmark = pytest.mark.long
SECRETS = "sesame-of-a-flag", "sesame-of-a-file", "sesame-of-a-property"
OF_A_FLAG, OF_A_FILE, OF_A_PROPERTY = SECRETS
MISSPELT = "sesame-of-nothing"  # under a misspelt setting, so it is not recognised as a secret
STORED_KEY, STORED_VALUE = "key-of-a-user", "value-of-a-user"
CONFIG = f"""
kafka:
  property:
    sasl.password: {OF_A_PROPERTY}
  pasword: {MISSPELT}
"""


@pytest.fixture
def node(tmp_path: Path, certificate: Certificate) -> Iterator[Daemon]:
    """A node with every kind of secret in its settings, and one stored key."""
    place = tmp_path / "node"
    place.mkdir()
    (place / "token").write_text(OF_A_FILE)
    (place / "config.yaml").write_text(CONFIG)
    flags = (
        f"--config={place / 'config.yaml'}",
        f"--maintenance.token={OF_A_FLAG}",
        f"--tables.token-filename={place / 'token'}",
    )
    with Daemon(place, certificate, *flags) as daemon:
        with daemon.channel() as channel:
            pair = {"key": STORED_KEY.encode(), "value": STORED_VALUE.encode()}
            KV(channel).put(PutRequest(table=b"users", **pair), timeout=TIMEOUT_S)
        yield daemon


@pytest.fixture
def user(tmp_path: Path) -> User:
    return User(tmp_path, {})


def report(user: User, node: Daemon, *flags: str) -> tuple[dict[str, str], str]:
    """Return the files of a report by name, and the command's output."""
    path = user.home / "report.tar.gz"
    path.unlink(missing_ok=True)
    done = user.run("report", f"--output={path}", *flags, *node.command()[3:])
    assert (done.code, done.err) == (0, "")
    assert path.stat().st_mode & 0o777 == 0o600
    with tarfile.open(path) as archive:
        found = {Path(one.name).name: archive.extractfile(one) for one in archive}
        return {name: file.read().decode() for name, file in found.items()}, done.out.decode()


def test_report_is_complete_but_has_no_secrets_or_user_data(user: User, node: Daemon) -> None:
    # Simulate secrets that leaked into the log.
    with node.stderr_path.open("a") as log:
        log.write(" ".join(SECRETS))
    files, said = report(user, node)
    for name, text in files.items():
        for secret in (*SECRETS, MISSPELT, STORED_KEY, STORED_VALUE, "PRIVATE KEY"):
            assert secret not in text, name
    assert "Review the archive before sharing it" in said
    assert "Could not collect" not in said
    assert "maintenance.token: ***" in files["settings.txt"]
    assert f"raft.address: 127.0.0.1:{node.raft_port}   (--raft.address)" in files["settings.txt"]
    assert files["readyz.txt"].startswith("200 OK")
    assert "regatta_tables 1.0" in files["metrics.txt"]
    assert "users" in files["status.txt"]
    assert "1     healthy" in files["cluster.txt"]
    assert '"role": "voter"' in files["members.txt"]
    assert f"process {node.process_id}," in files["process.txt"]
    assert "serving" in files["log.txt"]
    assert "data.mdb" in files["data-directory.txt"]
    assert "journal" in files["log-directory.txt"]
    assert "MemTotal" in files["machine.txt"]
    assert "Version: " in files["versions.txt"]


def test_report_of_stopped_node_contains_what_is_available(user: User, node: Daemon) -> None:
    node.kill_9()
    files, said = report(user, node, f"--log={node.stderr_path}")
    for name in ("readyz.txt", "metrics.txt", "status.txt", "process.txt"):
        assert name not in files
        assert f"  {name}: " in said
        assert f"  {name}: " in files["missing.txt"]
    assert "metrics.txt: Connection refused" in said
    assert "serving" in files["log.txt"]
    assert "data.mdb" in files["data-directory.txt"]


def test_invalid_setting_does_not_prevent_other_parts(user: User, node: Daemon) -> None:
    node.kill_9()
    files, said = report(user, node, f"--log={node.stderr_path}", "--api.workers=many")
    assert 'settings.txt: --api.workers: "many" is not an unsigned integer or auto' in said
    assert {"data-directory.txt", "log.txt", "machine.txt", "versions.txt"} <= files.keys()


def test_report_never_overwrites_file(user: User) -> None:
    (user.home / "there").write_text("mine")
    done = user.run("report", "--output=there")
    assert done.code == 2
    assert "cannot write there: File exists\nChoose another file with --save." in done.err
    assert (user.home / "there").read_text() == "mine"
