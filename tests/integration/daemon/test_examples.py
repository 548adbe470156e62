"""Runs the curl and grpcurl examples of README.md and the manual against a new node."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from testing.daemon import Certificate, Daemon
from testing.prerequisites import grpcurl_path, needs_curl
from testing.waiting import TIMEOUT_S

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[3]
EXAMPLE = re.compile(r"```sh\n((?:curl|grpcurl) .*?)\n```\n```text\n(.*?)\n```", re.DOTALL)


@pytest.fixture
def node(tmp_path: Path, certificate: Certificate, document: str) -> Iterator[Daemon]:
    """A new node with the keys that the document writes before its examples."""
    with Daemon(tmp_path, certificate, "--api.reflection-api") as daemon:
        if document == "README.md":
            command = [sys.executable, "-m", "regatta", "put", "users", "ada", "first programmer"]
            command += [
                f"--address=localhost:{daemon.port}",
                f"--ca={certificate.certificate_path}",
            ]
            subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_S)
        yield daemon


@needs_curl
@pytest.mark.parametrize("document", ["README.md", "docs/api.md"])
def test_examples_print_documented_output(node: Daemon, document: str) -> None:
    text = (ROOT / document).read_text()
    path = os.environ["PATH"]
    if "grpcurl" in text:
        path = f"{grpcurl_path().parent}:{path}"
    examples = EXAMPLE.findall(text)
    assert examples
    for command, output in examples:
        here = command.replace(":8443", f":{node.port}")
        done = subprocess.run(
            ["bash", "-c", here],
            env=os.environ | {"PATH": path},
            capture_output=True,
            timeout=TIMEOUT_S,
            check=True,
        )
        assert done.stdout.decode().rstrip("\n") == output, command


@needs_curl
def test_examples_of_resource_routes_run_in_order(daemon: Daemon) -> None:
    text = (ROOT / "docs/rest.md").read_text().replace(":8443", f":{daemon.port}")
    examples = re.findall(r"```sh\n([^`]*)```\n(?:```text\n([^`]*)```)?", text)
    examples = [(commands, output) for commands, output in examples if "while true" not in commands]
    script = "".join(f"{commands}echo; echo ---\n" for commands, _ in examples)
    done = subprocess.run(
        ["bash", "-ec", script], capture_output=True, timeout=TIMEOUT_S, check=True, text=True
    )
    found = [output.strip() for output in done.stdout.split("---\n")[:-1]]
    assert found == [output.strip() for _, output in examples]
    assert len(found) > 5
