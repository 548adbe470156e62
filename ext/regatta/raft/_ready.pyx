cimport cython

from dataclasses import dataclass
from typing import NamedTuple

from regatta.raft._message import Role


class SoftState(NamedTuple):
    """Volatile state: the leader's id (0 if unknown) and the replica's role."""

    leader: int
    role: Role


@dataclass(frozen=True, slots=True)
class ReadState:
    """A read that may be served once *index* is applied. *context* comes from the request."""

    index: int
    context: bytes


@cython.final
cdef class Ready:

    def __repr__(self):
        return (f"<Ready entries={len(self.entries)} committed={len(self.committed_entries)} "
                f"messages={len(self.messages)} must_sync={self.must_sync}>")


@dataclass
class Status:
    """A replica's state. *progress* is a live view, and is empty unless the replica leads."""

    node: int
    hard_state: object
    soft_state: SoftState
    applied: int
    configuration: object
    progress: dict
    lead_transferee: int
