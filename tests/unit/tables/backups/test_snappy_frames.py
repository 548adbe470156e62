"""The Snappy framing of backup files."""

import pytest

from regatta.base import limits
from regatta.tables.backups import snappy_frames


@pytest.mark.parametrize("chunk", [1, 7, 100_000])
def test_frames_are_decompressed_incrementally(chunk: int) -> None:
    data = bytes(range(256)) * 600
    packed = snappy_frames.stream_identifier + b"".join(snappy_frames.pack(data, 1000))
    stream, found = snappy_frames.Unpacker(), b""
    for at in range(0, len(packed), chunk):
        stream.add(packed[at : at + chunk])
        while (taken := stream.take()) is not None:
            found += taken
    assert found == data
    assert stream.is_empty


@pytest.mark.long
def test_tiny_frames_are_decompressed_together() -> None:
    """Each step scans all remaining data, so one step per frame would take half a minute."""
    stream, steps = snappy_frames.Unpacker(), 0
    stream.add(snappy_frames.stream_identifier + b"\xfe\0\0\0" * (limits.request_bytes_max // 4))
    while stream.take() is not None:
        steps += 1
    assert stream.is_empty
    assert steps < 10


def test_frame_declaring_oversized_content_is_rejected() -> None:
    stream = snappy_frames.Unpacker()
    stream.add(
        snappy_frames.stream_identifier + b"\0\x09\0\0" + bytes(4) + b"\xff\xff\xff\x7f" + bytes(1)
    )
    with pytest.raises(ValueError, match="not in the Snappy framing format"):
        stream.take()
