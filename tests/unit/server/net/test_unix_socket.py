"""Unix sockets: access to them, their files, and connections by curl and gRPC."""

import asyncio
import fcntl
import os
import shutil
import socket
import stat
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest
import uvloop

from regatta.base.errors import StartError
from regatta.server.net import Listener, listen, tls_context
from regatta.server.net.unix_socket import bind_unix
from testing.prerequisites import needs_curl
from testing.program import output_of
from testing.waiting import TIMEOUT_S
from tests.unit.server.net.nodes import echo


def run(scenario: Callable[[], Coroutine[Any, Any, None]]) -> None:
    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


@asynccontextmanager
async def node(path: Path, certificate: tuple[Path, Path] | None = None) -> AsyncIterator[Listener]:
    tls = tls_context(*certificate) if certificate else None
    listener = await listen(path, 0, tls, None, lambda peer: echo)
    try:
        yield listener
    finally:
        await listener.stop(0.5)


def refusal(path: Path) -> str:
    """Return the one-line error of a failed attempt to listen at *path*."""
    with pytest.raises(StartError) as caught:
        bind_unix(path)
    assert "\n" not in str(caught.value)
    return str(caught.value)


@pytest.mark.long
@needs_curl
@pytest.mark.parametrize("encrypted", [False, True])
@pytest.mark.parametrize("version", ["--http1.1", "--http2", "--http2-prior-knowledge"])
def test_curl_speaks_every_version_over_a_unix_socket(
    tmp_path: Path, certificate: tuple[Path, Path], encrypted: bool, version: str
) -> None:
    async def scenario() -> None:
        path = tmp_path / "socket"
        async with node(path, certificate if encrypted else None) as listener:
            assert listener.addresses == []
            output = await output_of(
                *("curl", "-sk", "--max-time", "20", version, "--unix-socket", str(path)),
                *("-w", " %{http_version}", "-d", "hello"),
                f"{'https' if encrypted else 'http'}://localhost/v1/x",
            )
            # Without TLS there is no upgrade: a client that asks for one continues with HTTP/1.1.
            old = version == "--http1.1" or (version == "--http2" and not encrypted)
            assert output == (b"h1:hello 1.1" if old else b"h2:hello 2")

    run(scenario)


def test_grpc_works_over_unix_socket(tmp_path: Path) -> None:
    async def scenario() -> None:
        channel = grpc.aio.insecure_channel(f"unix:{tmp_path}/socket")
        async with node(tmp_path / "socket"), channel:
            assert await channel.unary_unary("/a.B/C")(b"hello", timeout=TIMEOUT_S) == b"hello"

    run(scenario)


def test_socket_has_mode_660_and_is_removed_on_stop(tmp_path: Path) -> None:
    async def scenario() -> None:
        path = tmp_path / "socket"
        before = os.umask(0o077)
        try:
            async with node(path):
                assert stat.filemode(path.stat().st_mode) == "srw-rw----"
        finally:
            os.umask(before)
        assert list(tmp_path.iterdir()) == []

    run(scenario)


def test_replaced_socket_file_is_not_removed_on_stop(tmp_path: Path) -> None:
    async def scenario() -> None:
        path = tmp_path / "socket"
        async with node(path):
            path.unlink()
            path.write_text("mine")
        assert path.read_text() == "mine"

    run(scenario)


def test_stop_tolerates_deleted_directory(tmp_path: Path) -> None:
    async def scenario() -> None:
        folder = tmp_path / "folder"
        folder.mkdir()
        async with node(folder / "socket"):
            shutil.rmtree(folder)

    run(scenario)


def test_stale_socket_file_is_replaced(tmp_path: Path) -> None:
    path = tmp_path / "socket"
    bind_unix(path).close()  # as after kill -9: the file stays
    assert path.is_socket()
    listening = bind_unix(path)
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(str(path))
    listening.close()


def test_socket_in_use_is_rejected_and_left_alone(tmp_path: Path) -> None:
    path = tmp_path / "socket"
    listening = bind_unix(path)
    assert refusal(path) == f"cannot listen on {path}: Address already in use"
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(str(path))
    listening.close()


def test_socket_with_full_backlog_counts_as_in_use(tmp_path: Path) -> None:
    path = tmp_path / "socket"
    with socket.socket(socket.AF_UNIX) as busy, socket.socket(socket.AF_UNIX) as client:
        busy.bind(str(path))
        busy.listen(0)
        client.connect(str(path))
        assert refusal(path) == f"cannot listen on {path}: Address already in use"


def test_datagram_socket_counts_as_in_use(tmp_path: Path) -> None:
    path = tmp_path / "socket"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as busy:
        busy.bind(str(path))
        assert refusal(path) == f"cannot listen on {path}: Address already in use"


def test_non_socket_file_is_rejected_and_left_alone(tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_text("mine")
    assert refusal(path) == f"cannot listen on {path}: the file exists and is not a socket"
    assert path.read_text() == "mine"
    link = tmp_path / "link"
    link.symlink_to(path)
    assert refusal(link) == f"cannot listen on {link}: the file exists and is not a socket"


def test_invalid_path_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "none" / "socket"
    problem = f"cannot listen on {path}: {path.parent}: No such file or directory"
    assert refusal(path) == problem
    assert "AF_UNIX path too long" in refusal(tmp_path / ("a" * 200))


def test_concurrent_bind_is_rejected(tmp_path: Path) -> None:
    directory = os.open(tmp_path, os.O_RDONLY)
    fcntl.flock(directory, fcntl.LOCK_EX)
    assert refusal(tmp_path / "socket").endswith("another process is creating a socket there")
    os.close(directory)
