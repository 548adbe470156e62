"""jetcd, etcd's Java client, logs in with a subject's name and token, and holds an election."""

import hashlib
import json
import os
import subprocess
from pathlib import Path

import pytest

from testing.etcd import etcd_daemon, etcd_url
from tests.integration.other_clients.programs import RUN_TIMEOUT_S, java_program

TOKEN = "a secret"
FAILURE = "io.grpc.StatusRuntimeException"
# The program prints the same with etcd 3.7.
EXPECTED = f"""\
wrong password: {FAILURE}: INVALID_ARGUMENT: etcdserver: authentication failed, invalid user ID or \
password
other key: {FAILURE}: PERMISSION_DENIED: etcdserver: permission denied
no candidates: io.etcd.jetcd.election.NoLeaderException
observed: first
observed: first again
leader: first again
second is waiting: true
observed: second
former leader: io.etcd.jetcd.election.NotLeaderException
"""


@pytest.mark.long
def test_jetcd_logs_in_and_holds_election(tmp_path: Path) -> None:
    command = java_program("jetcd", "Elections")
    subject = {
        "token-sha256": hashlib.sha256(TOKEN.encode()).hexdigest(),
        "grants": [{"rights": ["read", "write"], "table": "etcd", "key-prefix": "app/"}],
    }
    access = tmp_path / "access.yaml"
    access.write_text(json.dumps({"billing": subject}))
    access.chmod(0o600)
    with etcd_daemon(tmp_path, f"--api.access-filename={access}", tls=True) as node:
        done = subprocess.run(
            [*command, etcd_url(node), node.certificate.certificate_path, "billing"],
            env=os.environ | {"PASSWORD": TOKEN},
            capture_output=True,
            text=True,
            timeout=RUN_TIMEOUT_S,
            check=False,
        )
    assert (done.returncode, done.stdout) == (0, EXPECTED), done.stderr
    assert "Traceback" not in node.stderr
