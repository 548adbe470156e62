"""The identity of a client: its address, and the name in its certificate."""

from typing import Self


class Peer(str):
    """A client's address as text, "" on a Unix socket."""

    __slots__ = ("common_name",)
    common_name: str  # in its verified certificate; "" without one

    def __new__(cls, address: str = "", common_name: str = "") -> Self:
        """Return the address with the common name."""
        made = super().__new__(cls, address)
        made.common_name = common_name
        return made
