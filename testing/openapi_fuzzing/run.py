"""Starts a throwaway node, and runs Schemathesis against it. Further arguments are passed on."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from testing.daemon import Certificate, Daemon

HERE = Path(__file__).resolve().parent
DESCRIPTION = HERE.parents[1] / "docs/openapi/regatta.json"


def run(program: Path, arguments: Sequence[str]) -> int:
    """Return the exit code of Schemathesis. Exits if the node has failed."""
    with tempfile.TemporaryDirectory(prefix="regatta-openapi-") as name:
        directory = Path(name)
        certificate = Certificate.make(directory)
        with Daemon(directory, certificate, "--log-level=ERROR") as node:
            command = [
                *(str(program), f"--config-file={HERE / 'schemathesis.toml'}"),
                *("run", str(DESCRIPTION), "--checks=all", f"--url=https://localhost:{node.port}"),
                *(f"--tls-verify={certificate.certificate_path}", *arguments),
            ]
            variables = os.environ | {
                "SCHEMATHESIS_HOOKS": str(HERE / "hooks.py"),
                "REQUESTS_CA_BUNDLE": str(certificate.certificate_path),  # for hooks.py
            }
            put = node.asking("put", "users", "ada", "1")  # the examples in the description
            subprocess.run(put, check=True, capture_output=True)
            node.wait_for_line("Regatta is ready")
            banner = node.stderr
            code = subprocess.run(command, cwd=directory, env=variables, check=False).returncode
            if logged := node.stderr.removeprefix(banner):
                sys.exit(f"The node has logged errors:\n{logged}")
            if not node.is_running():
                sys.exit(f"The node has exited with the code {node.process.returncode}.")
            return code


if __name__ == "__main__":
    sys.exit(run(Path(sys.argv[1]).absolute(), sys.argv[2:]))
