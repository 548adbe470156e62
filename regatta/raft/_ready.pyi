from dataclasses import dataclass
from typing import NamedTuple, final

from regatta.raft._membership import Configuration
from regatta.raft._message import Entry, HardState, Message, Role, Snapshot
from regatta.raft._progress import Progress

class SoftState(NamedTuple):
    """Volatile state: the leader's id (0 if unknown) and the replica's role."""

    leader: int
    role: Role

@dataclass(frozen=True, slots=True)
class ReadState:
    """A read that may be served once *index* is applied. *context* comes from the request."""

    index: int
    context: bytes

@final
class Ready:
    """The work that the driver must do now.

    In synchronous mode, the driver must, in this order:

    1. Store *snapshot*, *entries* and *hard_state*, and sync them if *must_sync* is set.
    2. Send *messages*. They include votes and acknowledgements, so step 1 must be durable first.
    3. Apply *committed_entries*.
    4. Call ``advance``.

    In asynchronous mode, *messages* contains all the work:

    - A message to a peer may be sent at once, except for MsgVote, which must wait until this
      Ready's term and vote are synced.
    - A message to APPEND_THREAD requests storing its snapshot and entries, and its term, vote and
      commit unless all are zero. Once they are synced, deliver its *responses*: to peers over the
      network, and to this node with ``step``.
    - A message to APPLY_THREAD requests applying its entries. Step its responses afterwards.

    Each thread must do its work in order. The next Ready need not wait for that work to finish.
    """

    @property
    def soft_state(self) -> SoftState | None:
        """The leader and role; None if unchanged."""
    @property
    def hard_state(self) -> HardState | None:
        """The state to store before *messages* are sent; None if unchanged."""
    @property
    def entries(self) -> list[Entry]:
        """The entries to store. They replace all stored entries from their first index on."""
    @property
    def snapshot(self) -> Snapshot | None:
        """The snapshot that replaces the whole log and the applied state."""
    @property
    def committed_entries(self) -> list[Entry]:
        """The entries to apply after *entries* are stored."""
    @property
    def read_states(self) -> list[ReadState]:
        """The confirmed reads. Each may be served once its index is applied."""
    @property
    def messages(self) -> list[Message]: ...
    @property
    def must_sync(self) -> bool:
        """Whether entries, term or vote changed. A new commit index alone needs no sync."""

@dataclass
class Status:
    """A replica's state. *progress* is a live view, and is empty unless the replica leads."""

    node: int
    hard_state: HardState
    soft_state: SoftState
    applied: int
    configuration: Configuration
    progress: dict[int, Progress]
    lead_transferee: int
