"""Runs nginx, HAProxy and Traefik in front of daemons, with the files in deploy/proxies."""

import os
import re
import shutil
import signal
import socket
import ssl
from collections.abc import Sequence
from contextlib import suppress
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any, Self

from testing.daemon import Daemon, free_port
from testing.processes import tree
from testing.program import Program, ProgramError
from testing.waiting import TIMEOUT_S, wait_until

DOCUMENTED = Path(__file__).parents[1] / "deploy/proxies"
NODE_LINE = re.compile(r".*\bkv([0-9])\.example\.com:8443.*\n")


class ReverseProxy(Program):
    """A proxy on 127.0.0.1. Its `with` block starts once it serves requests.

    A test may change `configuration` before a start or a reload.
    """

    name: str  # of the program
    file_name: str  # in deploy/proxies
    tls_settings: str  # a pattern for the settings that a proxy without TLS omits

    def __init__(self, directory: Path, nodes: Sequence[Daemon], *, has_tls: bool = True) -> None:
        """Serve up to three *nodes*, with their certificate. Files go below *directory*."""
        self.port, self.has_tls = free_port(), has_tls
        super().__init__(directory / f"{self.name}-{self.port}")
        self.directory.mkdir()
        self.certificate = nodes[0].certificate
        certificate = self.certificate.certificate_path.read_text()
        key = self.certificate.key_path.read_text()
        files = {"ca.crt": certificate, "server.crt": certificate, "server.key": key}
        for name, content in (files | {"server.pem": certificate + key}).items():
            (self.directory / name).write_text(content)
        self.configuration = self._localized((DOCUMENTED / self.file_name).read_text(), nodes)

    @classmethod
    def path(cls) -> str | None:
        """Return the path of the program, or None if it is not installed."""
        return shutil.which(cls.name) or shutil.which(cls.name, path="/usr/sbin")

    @property
    def address(self) -> str:
        """The URL for clients."""
        return f"{'https' if self.has_tls else 'http'}://localhost:{self.port}"

    def client_options(self) -> dict[str, Any]:
        """Return the arguments of a Python client of this proxy."""
        ca = self.certificate.certificate_path if self.has_tls else None
        return {"address": self.address, "ca": ca}

    def connection(self) -> HTTPConnection:
        """Return a new connection for HTTP/1.1, which the caller closes."""
        if not self.has_tls:
            return HTTPConnection("localhost", self.port, TIMEOUT_S)
        context = ssl.create_default_context(cafile=self.certificate.certificate_path)
        return HTTPSConnection("localhost", self.port, timeout=TIMEOUT_S, context=context)

    def start(self) -> None:
        """Start the proxy, and wait until it responds. Raises ProgramError if it exits."""
        self.launch()
        wait_until(lambda: not self.is_running() or self._is_serving(), lambda: self.stderr)
        if not self.is_running():
            raise ProgramError(f"{self.name} exited while starting:\n{self.stderr}")

    def launch(self) -> None:
        """Start the proxy without waiting for anything."""
        if (path := self.path()) is None:
            raise ProgramError(f"needs {self.name}")
        self._write_configuration()
        self.run([path, *self._arguments()], self.directory)

    def reload(self) -> None:
        """Make the proxy reload its configuration, without waiting for it to finish."""
        raise NotImplementedError

    def kill_9(self) -> None:
        """Kill the proxy and its workers, and wait until its port is closed."""
        if self.is_running():
            self.process.send_signal(signal.SIGSTOP)  # or it would replace the killed workers
            for worker in tree(self.process_id)[1:]:
                with suppress(ProcessLookupError):
                    os.kill(worker, signal.SIGKILL)
            super().kill_9()
            wait_until(lambda: not self._is_listening(), "the workers to exit")
        super().kill_9()

    def _arguments(self) -> list[str]:
        raise NotImplementedError

    def _write_configuration(self) -> None:
        (self.directory / "new").write_text(self.configuration)
        (self.directory / "new").replace(self.directory / self.file_name)

    def _localized(self, text: str, nodes: Sequence[Daemon]) -> str:
        """Return a documented configuration with the addresses and paths of this test."""

        def node_line(line: re.Match[str]) -> str:
            index = int(line[1]) - 1
            if index >= len(nodes):
                return ""
            return line[0].replace(
                f"kv{line[1]}.example.com:8443", f"127.0.0.1:{nodes[index].port}"
            )

        text = NODE_LINE.sub(node_line, text).replace("kv.example.com", "localhost")
        text = re.sub(r":?\b443\b", f"127.0.0.1:{self.port}", text)
        text = text if self.has_tls else re.sub(self.tls_settings, "", text)
        return text.replace("/etc/regatta/proxy", str(self.directory))

    def _is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def _is_serving(self) -> bool:
        """Return whether a request gets a response other than a proxy's startup errors."""
        connection = self.connection()
        try:
            connection.request("GET", "/v1/kv/range")
            return connection.getresponse().status not in (404, 502, 503)
        except (OSError, HTTPException):
            return False
        finally:
            connection.close()

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.kill_9()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill_9()


class Nginx(ReverseProxy):
    """nginx. Its `configuration` is the content of the block `http`."""

    name, file_name = "nginx", "nginx.conf"
    tls_settings = r" ssl(?= http2)| +ssl_certificate.*\n"

    def reload(self) -> None:
        """Start new workers. The old ones finish their requests."""
        self._write_configuration()
        self.process.send_signal(signal.SIGHUP)

    def _is_serving(self) -> bool:
        return self._is_listening()  # it has no health checks to wait for

    def _arguments(self) -> list[str]:
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        (self.directory / "main.conf").write_text(
            # Under root, workers would run as a user who cannot enter the test's directories.
            f"{'user root;' if os.geteuid() == 0 else ''}\n"
            "daemon off; pid nginx.pid; events { worker_connections 768; }\n"
            f"http {{ access_log off; {' '.join(f'{kind}_temp_path temp;' for kind in kinds)}\n"
            f"include {self.file_name}; }}\n"
        )
        return ["-p", str(self.directory), "-c", "main.conf", "-e", "stderr"]


class HAProxy(ReverseProxy):
    """HAProxy, with a master process."""

    name, file_name = "haproxy", "haproxy.cfg"
    tls_settings = r" ssl crt .*"

    def reload(self) -> None:
        """Start a new worker. The old one finishes its requests."""
        self._write_configuration()
        self.process.send_signal(signal.SIGUSR2)

    def _arguments(self) -> list[str]:
        return ["-W", "-db", "-n", "1000", "-f", self.file_name]


class Traefik(ReverseProxy):
    """Traefik, with the flags that the comment in its file lists."""

    name, file_name = "traefik", "traefik-routes.yml"
    tls_settings = r" +tls: \{\}\n"

    def reload(self) -> None:
        """Add a middleware that nothing uses: Traefik ignores a file that has not changed."""
        unused = f"  middlewares: {{unused: {{addPrefix: {{prefix: /{free_port()}}}}}}}\n"
        others = re.sub(r"  middlewares: \{unused.*\n", "", self.configuration)
        self.configuration = others.replace("\nhttp:\n", f"\nhttp:\n{unused}")
        self._write_configuration()

    def _arguments(self) -> list[str]:
        offline = ["--global.checkNewVersion=false", "--global.sendAnonymousUsage=false"]
        return [*re.findall(r"^# +(--\S+)$", self.configuration, re.MULTILINE), *offline]
