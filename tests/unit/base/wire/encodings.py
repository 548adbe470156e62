"""Generators of protobuf encodings: canonical, unusual and damaged ones."""

from io import BytesIO
from typing import TypeVar

from google.protobuf.message import DecodeError, Message
from hypothesis import strategies as st

small = st.binary(max_size=6)
numbers = st.one_of(st.integers(0, 300), st.integers(0, 2**64 - 1))
flags = st.booleans()
cuts = st.integers(0, 12)

# Arbitrary extra bytes: unknown fields, groups, and invalid encodings.
unknown = st.sampled_from(
    [
        b"",
        b"\xf8\x07\x01",
        b"\xfa\x07\x03abc",
        b"\xf9\x07" + bytes(8),
        b"\xfd\x07" + bytes(4),
        b"\xfb\x07\xfc\x07",
        b"\xfb\x07\x0b\x08\x01\x0c\x12\x01x\xfc\x07",
        b"\xfb\x07\xfb\x07\xfc\x07",  # a group that is not closed
        b"\xfb\x07\x0c",  # closed with a different field number
        b"\xfc\x07",
        b"\x07",
        b"\x06\x00",
        b"\x00\x00",
    ]
)


T = TypeVar("T", bound=Message)


def parse(kind: type[T], data: bytes) -> T | None:
    try:
        return kind.FromString(data)
    except DecodeError:
        return None


def damaged(message: Message, before: bytes, after: bytes, cut: int) -> bytes:
    data = before + message.SerializeToString() + after
    return data[: max(0, len(data) - cut)] if cut < 4 else data


# Encodings that no encoder writes but every decoder must accept: reordered and repeated fields,
# padded varints, values wider than their type, and known fields with a different wire type.


def varint(value: int, spare: int = 0) -> bytes:
    """Encode *value* with up to *spare* padding bytes, and at most ten bytes in total."""
    encoded = bytearray()
    while value >= 0x80:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    spare = min(spare, 9 - len(encoded))
    if not spare:
        return bytes([*encoded, value])
    return bytes([*encoded, value | 0x80, *[0x80] * (spare - 1), 0])


def number_field(number: int, value: int, spare: int) -> bytes:
    return varint(number << 3) + varint(value, spare)


def bytes_field(number: int, data: bytes, spare: int) -> bytes:
    return varint(number << 3 | 2) + varint(len(data), spare) + data


def fixed_field(number: int, wide: bool) -> bytes:
    return varint(number << 3 | (1 if wide else 5)) + bytes(range(8 if wide else 4))


def odd_messages(
    *numbers_taken: int, nested: dict[int, st.SearchStrategy[bytes]] | None = None
) -> st.SearchStrategy[bytes]:
    """Generate messages with these field numbers; *nested* gives strategies for message fields."""
    of_messages = nested or {}
    taken = st.sampled_from([*numbers_taken, 17, 1000])
    some = [
        st.builds(number_field, taken, numbers, st.integers(0, 9)),
        st.builds(bytes_field, taken, small, st.integers(0, 3)),
        st.builds(fixed_field, st.sampled_from([*numbers_taken, *of_messages]), st.booleans()),
        *[
            st.builds(bytes_field, st.just(number), inside, st.integers(0, 3))
            for number, inside in of_messages.items()
        ],
    ]
    return st.lists(st.one_of(some), max_size=8).map(b"".join)


def read_varint(stream: BytesIO) -> int:
    value = shift = 0
    while byte := stream.read(1):
        value, shift = value | (byte[0] & 0x7F) << shift, shift + 7
        if byte[0] < 0x80:
            break
    return value


def is_comparable(data: bytes) -> bool:
    """Return whether no group in a message, or in what may be a nested one, has the field 0.

    Protobuf rejects that since 7.37. The native decoder accepts it, since logs may contain it.
    """
    pending = [data]
    while pending:
        stream, depth = BytesIO(message := pending.pop()), 0
        while stream.tell() < len(message):
            number, kind = divmod(read_varint(stream), 8)
            if number == 0 and depth > 0:
                return False
            if number == 0 or kind > 5:
                break
            depth += (kind == 3) - (kind == 4)
            value = read_varint(stream) if kind in (0, 2) else 0
            if kind == 2:
                pending.append(stream.read(min(value, len(message))))
            stream.read({1: 8, 5: 4}.get(kind, 0))
    return True
