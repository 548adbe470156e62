"""Compares the decoder of Snappy's framed format with the cramjam library."""

import random

import cramjam
import pytest
from hypothesis import given, settings, strategies as st

from regatta.base.wire import checksum
from regatta.base.wire._snappy import unframe
from testing.selection import examples

MIB = 1 << 20
IDENTIFIER = b"\xff\x06\x00\x00sNaPpY"


def chunk(kind: int, body: bytes) -> bytes:
    return bytes([kind]) + len(body).to_bytes(3, "little") + body


def masked(data: bytes) -> bytes:
    crc = checksum(data)
    return (((crc >> 15 | crc << 17) + 0xA282EAD8) & 0xFFFFFFFF).to_bytes(4, "little")


def stored(data: bytes) -> bytes:
    """Return an uncompressed chunk of *data*."""
    return chunk(1, masked(data) + data)


def block(data: bytes, elements: bytes) -> bytes:
    """Return a compressed chunk of *elements*, which decode to *data*."""
    size = bytearray()
    left = len(data)
    while left > 0x7F:
        size.append(left & 0x7F | 0x80)
        left >>= 7
    size.append(left)
    return chunk(0, masked(data) + bytes(size) + elements)


def compress(data: bytes) -> bytes:
    return bytes(cramjam.snappy.compress(data)) or IDENTIFIER


# Data with near repeats, far repeats, and incompressible parts.
chunks = st.lists(
    st.one_of(
        st.binary(max_size=70),
        st.builds(lambda data, times: data * times, st.binary(max_size=9), st.integers(0, 300)),
        st.builds(
            lambda seed, size: random.Random(seed).randbytes(size),
            st.integers(),
            st.integers(0, 70_000),
        ),
    ),
    max_size=8,
).map(b"".join)


@settings(max_examples=examples(300))
@given(chunks)
def test_library_output_is_decoded(data: bytes) -> None:
    assert unframe(compress(data), len(data)) == data


@settings(max_examples=examples(300))
@given(chunks, st.data())
def test_damaged_input_is_rejected_or_matches_library(data: bytes, draw: st.DataObject) -> None:
    packed = bytearray(compress(data))
    for _ in range(draw.draw(st.integers(1, 3))):
        packed[draw.draw(st.integers(0, len(packed) - 1))] = draw.draw(st.integers(0, 255))
    del packed[draw.draw(st.sampled_from([len(packed), len(packed), len(packed) - 1, 11])) :]
    found = unframe(bytes(packed), len(data))
    if isinstance(found, bytes):
        assert found == bytes(cramjam.snappy.decompress(bytes(packed)))


@settings(max_examples=examples(500))
@given(st.binary(max_size=200), st.binary(max_size=300))
def test_arbitrary_elements_are_rejected_or_match_library(data: bytes, rest: bytes) -> None:
    for packed in (rest, IDENTIFIER + rest, IDENTIFIER + block(data, rest)):
        found = unframe(packed, 1 << 16)
        if isinstance(found, bytes) and packed:
            assert found == bytes(cramjam.snappy.decompress(packed))


ELEMENTS = {
    "a literal": (b"abc", b"\x08abc"),
    "a literal with its size in one byte": (b"a" * 60, b"\xf0\x3b" + b"a" * 60),
    "a literal with its size in two bytes": (b"a" * 300, b"\xf4\x2b\x01" + b"a" * 300),
    "a literal with its size in three bytes": (b"a" * 300, b"\xf8\x2b\x01\x00" + b"a" * 300),
    "a literal with its size in four bytes": (b"a" * 300, b"\xfc\x2b\x01\x00\x00" + b"a" * 300),
    "a copy with one byte of distance": (b"abcdabcd", b"\x0cabcd\x01\x04"),
    "a copy with two bytes of distance": (b"abcdabcd", b"\x0cabcd\x0e\x04\x00"),
    "a copy with four bytes of distance": (b"abcdabcd", b"\x0cabcd\x0f\x04\x00\x00\x00"),
    "an overlapping copy": (b"ab" * 6, b"\x04ab\x19\x02"),
    "a distant copy": (
        bytes(range(250)) * 3 + b"\0\1\2\3",
        b"\xf4\xed\x02" + bytes(range(250)) * 3 + b"\x41\xee",
    ),
    "nothing": (b"", b""),
}


@pytest.mark.parametrize(("data", "elements"), ELEMENTS.values(), ids=ELEMENTS)
def test_every_element_type_is_decoded(data: bytes, elements: bytes) -> None:
    packed = IDENTIFIER + block(data, elements)
    assert bytes(cramjam.snappy.decompress(packed)) == data
    assert unframe(packed, len(data)) == data


WRONG = {
    "no identifier": stored(b"abc"),
    "a wrong identifier": b"\xff\x06\x00\x00sNaPpX" + stored(b"abc"),
    "a short identifier": b"\xff\x05\x00\x00sNaPp" + stored(b"abc"),
    "a truncated header": IDENTIFIER + b"\x01\x04\x00",
    "a truncated chunk": IDENTIFIER + stored(b"abc")[:-1],
    "no checksum": IDENTIFIER + b"\x01\x03\x00\x00abc",
    "a wrong checksum": IDENTIFIER + chunk(1, masked(b"abd") + b"abc"),
    "more than a block may hold": IDENTIFIER + stored(bytes(65_537)),
    "a chunk that must not be skipped": IDENTIFIER + chunk(2, b"abc"),
    "the last unskippable chunk type": IDENTIFIER + chunk(0x7F, b"abc"),
    "a block without a size": IDENTIFIER + chunk(0, masked(b"")),
    "an unterminated size": IDENTIFIER + chunk(0, masked(b"") + b"\x80"),
    "fewer bytes than its size": IDENTIFIER + block(b"abcd", b"\x08abc"),
    "more bytes than its size": IDENTIFIER + block(b"ab", b"\x08abc"),
    "a truncated literal": IDENTIFIER + block(b"abc", b"\x08ab"),
    "a truncated literal size": IDENTIFIER + block(b"abc", b"\xf4\x02"),
    "a literal of 4 GiB": IDENTIFIER + block(b"abc", b"\xfc\xff\xff\xff\xff" + b"abc"),
    "a copy from before the start": IDENTIFIER + block(b"abcdabcd", b"\x0cabcd\x01\x05"),
    "a copy with distance 0": IDENTIFIER + block(b"abcdabcd", b"\x0cabcd\x01\x00"),
    "a truncated copy": IDENTIFIER + block(b"abcdabcd", b"\x0cabcd\x0e\x04"),
    "an overlong copy": IDENTIFIER + block(b"abcdabc", b"\x0cabcd\x01\x04"),
}


@pytest.mark.parametrize("packed", WRONG.values(), ids=WRONG)
def test_malformed_input_is_rejected(packed: bytes) -> None:
    with pytest.raises(cramjam.DecompressionError):
        cramjam.snappy.decompress(packed)
    assert unframe(packed, MIB) is None


def test_padding_skippable_and_repeated_identifier_chunks_are_ignored() -> None:
    packed = (
        IDENTIFIER
        + chunk(0xFE, bytes(99))
        + stored(b"ab")
        + chunk(0x80, b"whatever")
        + IDENTIFIER
        + chunk(0xFD, b"")
        + stored(b"")
        + stored(b"cd")
    )
    assert unframe(packed, 4) == b"abcd"
    assert unframe(IDENTIFIER, 0) == b""
    assert unframe(b"", 0) == b""


@pytest.mark.parametrize("size", [0, 1, 65_535, 65_536, 65_537, 200_000, 4 * MIB])
def test_limit_applies_to_decoded_size(size: int) -> None:
    data = bytes(size)
    packed = compress(data)
    assert unframe(packed, size) == data
    if size:
        assert unframe(packed, size - 1) == size


def test_decompression_bomb_is_detected_from_headers() -> None:
    bomb = IDENTIFIER + block(bytes(65_536), b"") * 20_000
    assert unframe(bomb, 4 * MIB) == 65_536 * 20_000
