from collections.abc import Callable

from typing_extensions import disjoint_base

from regatta.raft._membership import Configuration
from regatta.raft._message import ConfChange, ConfState, Entry, Message, Role
from regatta.raft._ready import Ready, Status
from regatta.raft._storage import Storage
from regatta.raft.config import Config

@disjoint_base
class Core:
    """One replica of one Raft group. ``ready`` returns its output.

    It has no clock, socket, file or source of randomness, and it never blocks. Its driver calls
    ``tick`` at a fixed interval and ``step`` for each incoming message. After any call, the driver
    calls ``ready`` while ``has_ready`` is true, and processes each Ready in the order documented
    there. The core is not thread-safe.

    An invalid message from a peer raises StepError, but the driver must authenticate peers. Before
    ``step``, it checks that *sender* is the peer that sent the message, or a node whose proposal,
    read or transfer that peer may forward, and never a storage thread.

    *log* is called with a logging level and a line of text. Without it, no lines are formatted.
    Raises ValueError if the contents of *storage* are inconsistent.
    """

    def __init__(
        self, config: Config, storage: Storage, log: Callable[[int, str], None] | None = None
    ) -> None: ...
    def tick(self, passed: int = 1, heard: int = 1) -> int:
        """Advance the clock by *passed* ticks; in *heard* of them the driver has read its input.

        Only *heard* counts towards timeouts that detect a failed peer. A leader sends at most one
        heartbeat per call, however many ticks have passed.
        """
    def campaign(self) -> None:
        """Start an election now, if this replica is eligible and is not already the leader.

        With lease reads, do not call this while a leader is known: it would break the lease.
        """
    def propose(self, data: bytes) -> None:
        """Propose one entry, which may be lost until it is committed.

        Raises ProposalDropped if there is no leader or too many proposals are pending.
        """
    def propose_batch(self, datas: list[bytes]) -> int:
        """Propose one entry for each of *datas*, with one append and one broadcast for all.

        Raises ProposalDropped like ``propose``, in which case the whole batch is dropped.
        """
    def propose_conf_change(self, change: ConfChange) -> None:
        """Propose a membership change.

        If the leader cannot accept it now, it appends an empty entry instead. Raises
        ProposalDropped like ``propose``.
        """
    def apply_conf_change(self, change: ConfChange) -> ConfState:
        """Apply *change* and return the new membership, to be stored with the applied state.

        Call this when applying each committed membership change. Raises MembershipError, and
        changes nothing, if the change is invalid. Every replica gets the same error, so the entry
        counts as applied.
        """
    def step(self, message: Message) -> int:
        """Handle a message from a peer, or a response from a storage thread.

        The core owns the message from now on. Raises StepError for an invalid message, and
        ProposalDropped for a forwarded proposal that is not accepted. After either, the driver
        continues with the next message.
        """
    def has_ready(self) -> bool:
        """Return whether ready() would return any work."""
    def ready(self) -> Ready:
        """Return the work to do now; the next call returns only new work.

        Raises RuntimeError if the last Ready was not followed by advance().
        """
    def advance(self) -> int:
        """In synchronous mode, signal that the last Ready has been processed.

        Raises RuntimeError with asynchronous storage writes.
        """
    def read_index(self, context: bytes) -> None:
        """Request the index for a linearizable read; see Ready.read_states.

        No response arrives if the leader changes, a message is lost, or no leader is known. In that
        case, retry with another *context*.
        """
    def transfer_leader(self, node: int) -> None:
        """Ask the leader to transfer its leadership to *node*.

        The leader accepts no proposals until the transfer ends, for at most an election timeout.
        """
    def forget_leader(self) -> None:
        """As a follower, forget the leader, so that this replica can vote for another node.

        Use this when the driver knows that the leader has failed. No effect with lease reads.
        """
    def report_unreachable(self, node: int) -> None:
        """Tell a leader that messages to *node* are probably lost, so that it sends less."""
    def report_snapshot(self, node: int, ok: bool) -> None:
        """Tell a leader whether the snapshot for *node* was sent.

        Until then, the leader sends *node* no more entries, unless *node* responds.
        """
    def status(self) -> Status:
        """Return the state of the replica."""
    @property
    def node(self) -> int:
        """This replica's node id."""
    @property
    def term(self) -> int:
        """The current term."""
    @property
    def vote(self) -> int:
        """The node that this replica voted for in this term, or 0."""
    @property
    def role(self) -> Role:
        """This replica's role."""
    @property
    def leads(self) -> bool:
        """Whether this replica is the leader."""
    @property
    def leader(self) -> int:
        """The leader's id, or 0 if it is unknown."""
    @property
    def committed(self) -> int:
        """The commit index."""
    @property
    def applied(self) -> int:
        """The index up to which all entries are applied."""
    @property
    def applying(self) -> int:
        """The index up to which committed entries have been handed out."""
    @property
    def first_index(self) -> int:
        """The first index that is not compacted."""
    @property
    def last_index(self) -> int:
        """The last index, stable or not."""
    def entries(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return entries as `Storage.entries` does, whether they are stable or not."""
    @property
    def configuration(self) -> Configuration:
        """The membership as of the applied index."""
    @property
    def conf_state(self) -> ConfState:
        """The membership in its stored form."""
    @property
    def campaigns(self) -> tuple[int, int]:
        """The numbers of elections that this replica has started and has had to postpone."""
    @property
    def is_confirming(self) -> bool:
        """Whether this leader is waiting for a quorum to confirm linearizable reads."""
    @property
    def lead_transferee(self) -> int:
        """The target of a leadership transfer, or 0."""
    @property
    def election_timeout(self) -> int:
        """Ticks without a leader before campaigning; randomized at each change of role."""
    @election_timeout.setter
    def election_timeout(self, ticks: int) -> None: ...
    @property
    def election_elapsed(self) -> int:
        """Ticks since the leader's last message or, on a leader, since the last quorum check."""
