"""Network namespaces on a bridge, and their names. The machine's own network is not changed."""

import ctypes
import http.client
import itertools
import os
import secrets
import select
import shutil
import socket
import socketserver
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from pathlib import Path

CLONE_NEWNET = 0x40000000
GATEWAY = "10.244.0.1"
libc = ctypes.CDLL(None, use_errno=True)


def missing_permission() -> str:
    """Return the reason to skip tests that run pods, or ""."""
    probe = ["unshare", "--net", "--mount", "--pid", "--fork", "true"]
    has_programs = all(map(shutil.which, ("ip", "unshare", "nsenter", "setpriv")))
    if os.geteuid() == 0 and has_programs and not subprocess.call(probe, stderr=subprocess.DEVNULL):
        return ""
    return "needs iproute2, and root with permission to create namespaces"


def ip(*arguments: str) -> None:
    """Run `ip`."""
    subprocess.run(["ip", *arguments], check=True)


class PodNetwork:
    """Gives each pod a namespace with an address that no earlier pod had."""

    def __init__(self, directory: Path) -> None:
        """Keep the hosts file of all pods in *directory*."""
        self.directory = directory
        self._bridge = f"regatta-{secrets.token_hex(3)}"  # the namespace of the bridge
        self._numbers = itertools.count(2)
        self._hosts = ""
        self.set_names({})
        ip("netns", "add", self._bridge)
        ip("-n", self._bridge, "link", "add", "pods", "up", "type", "bridge")
        ip("-n", self._bridge, "address", "add", f"{GATEWAY}/16", "dev", "pods")

    def close(self) -> None:
        """Delete the bridge."""
        ip("netns", "delete", self._bridge)

    def attach(self) -> tuple[str, str]:
        """Create a namespace; return its name and its address."""
        number = next(self._numbers)
        name, address = f"{self._bridge}-{number}", f"10.244.{number // 256}.{number % 256}"
        ip("netns", "add", name)
        pair = "type", "veth", "peer", "eth0", "netns", name
        ip("-n", self._bridge, "link", "add", f"pod{number}", "up", "master", "pods", *pair)
        ip("-n", name, "address", "add", f"{address}/16", "dev", "eth0")
        for device in ("lo", "eth0"):
            ip("-n", name, "link", "set", device, "up")
        return name, address

    def detach(self, name: str) -> None:
        """Delete a pod's namespace."""
        ip("netns", "delete", name)

    def set_names(self, addresses: Mapping[str, list[str]]) -> None:
        """Make each host name resolve to its *addresses* in all pods."""
        lines = [f"{address} {name}\n" for name, some in addresses.items() for address in some]
        hosts = "".join(["127.0.0.1 localhost\n", *lines])
        if hosts != self._hosts:
            (self.directory / "hosts.new").write_text(hosts)
            (self.directory / "hosts.new").replace(self.directory / "hosts")
            self._hosts = hosts

    @contextmanager
    def relay(self, port: int) -> Iterator[str]:
        """Let pods reach a port on this machine's loopback interface; yield the address to use."""

        class Relay(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                with suppress(OSError), socket.create_connection(("127.0.0.1", port)) as target:
                    other = {self.request: target, target: self.request}
                    while data := (ready := select.select(other, [], [])[0][0]).recv(1 << 16):
                        other[ready].sendall(data)

        with self._at_bridge():
            server = socketserver.ThreadingTCPServer((GATEWAY, 0), Relay)
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"{GATEWAY}:{server.server_address[1]}"
        finally:
            server.shutdown()
            server.server_close()

    @contextmanager
    def _at_bridge(self) -> Iterator[None]:
        """Create the block's sockets in the bridge's namespace, which is outside all pods."""
        with open("/proc/thread-self/ns/net") as own, open(f"/run/netns/{self._bridge}") as bridge:
            enter(bridge.fileno())
            try:
                yield
            finally:
                enter(own.fileno())

    def get(self, address: str, port: int, path: str, timeout_s: float) -> tuple[int, str]:
        """Return the status and the body of a GET request; the status is 0 without a response."""
        connection = http.client.HTTPConnection(address, port)
        with suppress(OSError, http.client.HTTPException):
            with self._at_bridge():
                connection.sock = socket.create_connection((address, port), timeout_s)
            with closing(connection):
                connection.request("GET", path, headers={"User-Agent": "kube-probe/1"})
                response = connection.getresponse()
                return response.status, response.read().decode()
        return 0, ""


def enter(descriptor: int) -> None:
    """Move this thread into a network namespace."""
    if libc.setns(descriptor, CLONE_NEWNET):
        raise RuntimeError(os.strerror(ctypes.get_errno()))
