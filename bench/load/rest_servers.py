"""Starts the servers of bench.load.rest on one core, and stores the key in each."""

import re
import subprocess
import sys
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from urllib.request import urlopen

from bench.cluster.table import EtcdNode
from bench.load.rest_requests import ETCD_PUT, GRPC_PUT, KEY_PATH, RAISE_REVISION, RAW_TYPE, VALUE
from bench.load.servers import Target
from bench.load.table import SERVER_CPU
from testing.daemon import Certificate, Daemon, Server
from testing.program import ProgramError
from testing.reverse_proxies import Nginx
from testing.waiting import TIMEOUT_S, wait_until

PINNED = ("taskset", "--cpu-list", str(SERVER_CPU))


class FileServer(Nginx):
    """nginx with one worker, which serves the value from a file at the key's path."""

    def __init__(self, directory: Path, certificate: Certificate) -> None:
        # The base class takes its certificate from a node, which need not run.
        super().__init__(directory, [Daemon(directory, certificate)])
        file = self.directory / f"files{KEY_PATH}"
        file.parent.mkdir(parents=True)
        file.write_bytes(VALUE)
        self.configuration = f"""
            server {{
                listen 127.0.0.1:{self.port} ssl http2;
                ssl_certificate server.crt;
                ssl_certificate_key server.key;
                ssl_protocols TLSv1.3;
                keepalive_requests 1000000000;
                open_file_cache max=16 inactive=1h;
                open_file_cache_valid 1h;
                etag off;
                server_tokens off;
                default_type {RAW_TYPE};
                root files;
            }}
        """

    def run(self, command: Sequence[str], directory: Path | None = None, **variables: str) -> None:
        """Start *command* on the servers' core."""
        super().run([*PINNED, *command], directory, **variables)


def start_regatta(
    stack: ExitStack, directory: Path, certificate: Certificate, name: str, checkout: Path
) -> Target:
    """Start the daemon of a built *checkout*. It is killed when *stack* closes."""
    (directory / name).mkdir()
    daemon = Daemon(directory / name, certificate)
    daemon.executable = (*python_of(checkout.resolve()), "-m", "regatta")
    target = start(stack, name, daemon)
    for request in (GRPC_PUT, RAISE_REVISION, GRPC_PUT):  # the first Put creates the table
        request.send(target)
    return replace(target, has_handshakes=lambda: has_handshakes(daemon))


def has_handshakes(daemon: Daemon) -> bool:
    """Return whether a TLS handshake with the API port is in progress."""
    with urlopen(f"http://127.0.0.1:{daemon.rest_port}/metrics", timeout=TIMEOUT_S) as response:
        return any(re.match(rb"regatta_api_handshakes [1-9]", line) for line in response)


def python_of(checkout: Path) -> list[str]:
    """Return a command that runs Python with the server of *checkout*. Raises ProgramError."""
    own = checkout / ".venv/bin/python"
    # A virtual environment may be shared with another checkout. The working directory comes first
    # in the module search path, so it decides which server runs.
    python = ["env", f"--chdir={checkout}", str(own) if own.exists() else sys.executable]
    command = [*python, "-c", "import regatta; print(regatta.__file__)"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    if Path(done.stdout.strip()).parent != checkout / "regatta":
        found = (done.stdout + done.stderr).strip()
        raise ProgramError(f"cannot import regatta from {checkout}: got {found}")
    return python


def start_nginx(stack: ExitStack, directory: Path, certificate: Certificate) -> Target:
    """Start nginx. It is killed when *stack* closes."""
    nginx = stack.enter_context(FileServer(directory, certificate))
    url = f"https://127.0.0.1:{nginx.port}"
    return Target("nginx", url, str(certificate.certificate_path), nginx.process_id)


def start_etcd(
    stack: ExitStack, directory: Path, certificate: Certificate, program: Path
) -> Target:
    """Start a single etcd node. It is killed when *stack* closes."""
    (directory / "etcd").mkdir()
    node = EtcdNode(directory / "etcd", certificate, program)
    node.members = f"n{node.peer_port}=http://127.0.0.1:{node.peer_port}"
    target = replace(start(stack, "etcd", node), url=f"https://127.0.0.1:{node.http_port}")
    wait_until(node.leads, "an etcd leader")
    ETCD_PUT.send(target)
    return target


def start(stack: ExitStack, name: str, server: Server) -> Target:
    """Start *server* on the servers' core. It is killed when *stack* closes."""
    server.command_prefix = PINNED
    stack.callback(server.kill_9)
    server.start()
    return Target.of(name, server)
