"""Frames between nodes: valid frames round-trip, and invalid frames are never delivered."""

import contextlib
import struct

import pytest
from hypothesis import given, strategies as st

from regatta.base import limits
from regatta.cluster.peer._frames import HEAD, BadFrameError, Frames, frame, join, split

EPOCH = 77
messages = st.lists(st.tuples(st.integers(0, 2**64 - 1), st.binary(max_size=300)), max_size=5)


def opened() -> Frames:
    """Return a decoder that has already received the handshake frame."""
    frames = Frames(EPOCH)
    assert frames.feed(frame(0, b"hello")) == [b"hello"]
    return frames


@given(sent=st.lists(messages, max_size=5), sizes=st.lists(st.integers(1, 200), min_size=1))
def test_messages_round_trip_however_stream_is_split(
    sent: list[list[tuple[int, bytes]]], sizes: list[int]
) -> None:
    data = b"".join(frame(EPOCH, join(one)) for one in sent)
    frames, came, at, turn = opened(), [], 0, 0
    while at < len(data):
        size = sizes[turn % len(sizes)]
        came += frames.feed(data[at : at + size])
        at, turn = at + size, turn + 1
    assert [split(content) for content in came] == sent


@given(sent=messages, at=st.floats(0, 0.999), bit=st.integers(0, 7))
def test_flipped_bit_never_yields_frame(sent: list[tuple[int, bytes]], at: float, bit: int) -> None:
    data = bytearray(frame(EPOCH, join(sent)))
    data[int(at * len(data))] ^= 1 << bit
    frames = opened()
    try:
        assert frames.feed(bytes(data)) == []
    except BadFrameError:
        return
    assert len(data) < HEAD.size + struct.unpack_from("<I", data)[0]  # waiting for more data


def test_frames_of_another_connection_are_dropped() -> None:
    frames = opened()
    assert frames.feed(frame(EPOCH + 1, b"late") + frame(EPOCH, b"now")) == [b"now"]
    assert frames.dropped_count == 1


def test_oversized_frame_is_rejected_from_header() -> None:
    for frames, most in (
        (Frames(EPOCH), limits.peer_handshake_bytes_max),
        (opened(), limits.peer_frame_bytes_max),
    ):
        with pytest.raises(BadFrameError, match=f"{most + 1} bytes exceeds the limit of {most}"):
            frames.feed(HEAD.pack(most + 1, 0, 0))


@given(st.binary(max_size=60))
def test_arbitrary_content_is_split_or_rejected(content: bytes) -> None:
    with contextlib.suppress(BadFrameError):
        assert join(split(content)) == content
