"""The CPU time that compressed requests can cost the event loop."""

import time
from collections.abc import Iterator

import pytest

from regatta.base.errors import Code, ResourceExhausted
from regatta.base.http2 import decompress
from regatta.base.limits import request_bytes_max
from testing.h2peer import Peer, frame
from tests.unit.base.http2.coding import (
    CODINGS,
    MIB,
    PATHS,
    SLOW_ZSTD,
    encoded_by,
    pack,
    settle,
    wide_peer,
)
from tests.unit.base.http2.echo_handler import load_echo


@pytest.fixture
def both() -> Iterator[Peer]:
    """Yield a session that serves /test/Echo natively and all other paths in Python."""
    made = wide_peer(load_echo())
    yield made
    made.session.close()


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("coding", CODINGS)
@pytest.mark.parametrize("size", [request_bytes_max + 1, 64 * MIB])
def test_decompression_bomb_is_rejected_quickly(
    both: Peer, path: bytes, coding: str, size: int
) -> None:
    """Decompression stops at the size limit."""
    packed = pack(coding, bytes(size))
    begun_s = time.process_time()
    stream = both.send(frame(packed, flags=1), encoded_by(coding, path))
    settle(both)
    assert time.process_time() - begun_s < 1
    assert both.responses[stream].status == Code.RESOURCE_EXHAUSTED


@pytest.mark.parametrize("path", PATHS)
def test_loop_iteration_with_many_large_messages_is_short(both: Peer, path: bytes) -> None:
    """Most of the messages wait for later iterations."""
    body = frame(pack("zstd", bytes(request_bytes_max)), flags=1)
    for _ in range(20):
        both.send(body, encoded_by("zstd", path))
    both.session.receive(both.client.data_to_send())
    begun_s = time.process_time()
    while output := both.session.output(1 << 20):
        both.client.receive_data(output)
    assert time.process_time() - begun_s < 0.2


@pytest.mark.parametrize("packed", SLOW_ZSTD, ids=range(len(SLOW_ZSTD)))
def test_expensive_zstd_is_rejected_quickly(packed: bytes) -> None:
    """Frames, blocks and windows are limited."""
    begun_s = time.thread_time()
    with pytest.raises(ResourceExhausted):
        decompress("zstd", packed)
    assert time.thread_time() - begun_s < 0.05
