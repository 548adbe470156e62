"""Fills a table, and runs the backup and restore commands against a node."""

import random
import subprocess
from pathlib import Path
from typing import Any

from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import KV, Daemon
from testing.waiting import TIMEOUT_S

LAST_BACKUP = "regatta_backup_last_success_timestamp_seconds"


def fill(node: Daemon, table: bytes, count: int, size: int) -> None:
    with node.channel() as channel:
        stub = KV(channel)
        calls = [
            stub.put.future(
                PutRequest(table=table, key=b"%06d" % key, value=random.randbytes(size)),
                timeout=TIMEOUT_S,
            )
            for key in range(count)
        ]
        for call in calls:
            call.result()


def command(word: str, node: Daemon, directory: Path, *flags: str) -> list[str]:
    return node.asking(word, f"--dir={directory}", *flags)


def run(word: str, node: Daemon, directory: Path, *flags: str, **options: Any) -> tuple[int, str]:
    """Run a command and return its exit code and combined output."""
    directory.mkdir(exist_ok=True)
    done = subprocess.run(
        command(word, node, directory, *flags),
        **{"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True},
        **{"check": False, "timeout": 120, **options},
    )
    return done.returncode, done.stdout
