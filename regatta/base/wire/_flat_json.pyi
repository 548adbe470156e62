from collections.abc import Iterable
from enum import IntEnum
from typing import Self, final

class MemberKind(IntEnum):
    """The type of a value in JSON."""

    BASE64 = 0
    TEXT = 1
    BOOLEAN = 2
    SIGNED = 3
    UNSIGNED = 4
    PAIRS = 5
    OBJECT = 6

@final
class FlatSchema:
    """The JSON mapping of a simple message; the methods are described in _flat_json.pxd."""

    def __new__(cls, members: Iterable[tuple[bytes, int, MemberKind, FlatSchema | None]]) -> Self:
        """Each member has a name, the number of its field, a kind, and a schema for an OBJECT."""
