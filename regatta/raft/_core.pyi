from collections.abc import Callable

from typing_extensions import disjoint_base

from regatta.raft._membership import Configuration
from regatta.raft._message import ConfChange, ConfState, Message, Role
from regatta.raft._ready import Ready, Status
from regatta.raft._storage import Storage
from regatta.raft.config import Config

@disjoint_base
class Core:
    """One replica of one Raft group. ``ready`` returns its decisions.

    It has no clock, socket, file or source of randomness, and it never waits. Its driver calls
    ``tick`` at a steady pace, ``step`` with each message that arrives, and ``ready`` after any
    call, for as long as ``has_ready``; then it does what the Ready says, in the order described
    there. Calls must not come from two threads at once.

    An invalid message of a peer raises StepError. But the driver must authenticate the peers:
    before ``step``, it checks that *sender* is the peer that sent the message, or one whose
    proposal, read or transfer that peer may forward, and never a storage thread.

    *log* is called with a level of the logging module and a line of text; without it no line is
    made. Raises ValueError if what *storage* has is contradictory.
    """

    def __init__(
        self, config: Config, storage: Storage, log: Callable[[int, str], None] | None = None
    ) -> None: ...
    def tick(self, passed: int = 1, heard: int = 1) -> int:
        """Advance the clock by *passed* ticks; in *heard* of them the driver has read its input.

        Only these count where silence means that another replica has failed. A leader sends one
        heartbeat, however many ticks have passed.
        """
    def campaign(self) -> None:
        """Start an election now, if this replica may win one and does not lead yet.

        With lease reads it must not be called while a leader is known, whose lease relies on that.
        """
    def propose(self, data: bytes) -> None:
        """Propose one entry, which may be lost until it is committed.

        Raises ProposalDropped if there is no leader to take it, or no room.
        """
    def propose_batch(self, datas: list[bytes]) -> int:
        """Propose one entry for each of *datas*, with one append and one broadcast for all.

        Raises ProposalDropped as propose does, then for all of them.
        """
    def propose_conf_change(self, change: ConfChange) -> None:
        """Propose a change of the membership.

        If the leader can't accept it now, it appends an empty entry instead. Raises ProposalDropped
        as propose does.
        """
    def apply_conf_change(self, change: ConfChange) -> ConfState:
        """Apply *change* and return the new membership, to be stored with the applied state.

        To be called for every committed entry with a change, while it is applied. Raises
        MembershipError, with nothing changed, if the change is impossible. That happens on every
        replica alike, so the entry counts as applied.
        """
    def step(self, message: Message) -> int:
        """Handle a message of a peer, or a response of a storage thread.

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
        """In synchronous mode, note that the last Ready was carried out.

        Raises RuntimeError with asynchronous storage writes.
        """
    def read_index(self, context: bytes) -> None:
        """Request the index for a linearizable read; see Ready.read_states.

        There may be no answer: when the leader changes, a message is lost, or no leader is known.
        Then call it again, with another *context*.
        """
    def transfer_leader(self, node: int) -> None:
        """Ask the leader to transfer its leadership to *node*.

        It accepts no proposals until that is done, or for an election timeout.
        """
    def forget_leader(self) -> None:
        """As a follower, forget the leader, so that this replica can vote for another node.

        For a driver that knows that the leader has failed. No effect with lease reads.
        """
    def report_unreachable(self, node: int) -> None:
        """Tell a leader that messages to *node* are probably lost, so that it sends less."""
    def report_snapshot(self, node: int, ok: bool) -> None:
        """Tell a leader whether the snapshot for *node* was sent.

        Unless *node* itself answers, nothing else is sent to it before that.
        """
    def status(self) -> Status:
        """Return the state of the replica."""
    @property
    def node(self) -> int:
        """Return its own id."""
    @property
    def term(self) -> int:
        """Return the newest term it knows of."""
    @property
    def vote(self) -> int:
        """Return whom it voted for in this term, 0 for nobody."""
    @property
    def role(self) -> Role:
        """Return its role."""
    @property
    def leads(self) -> bool:
        """Say whether it is the leader of its term."""
    @property
    def leader(self) -> int:
        """Return the leader's id, 0 if none is known."""
    @property
    def committed(self) -> int:
        """Return the commit index."""
    @property
    def applied(self) -> int:
        """Return the index up to which everything was applied."""
    @property
    def applying(self) -> int:
        """Return the index up to which committed entries were handed out."""
    @property
    def first_index(self) -> int:
        """Return the first index that is not compacted."""
    @property
    def last_index(self) -> int:
        """Return the last index, stable or not."""
    @property
    def configuration(self) -> Configuration:
        """Return the membership as of what was applied."""
    @property
    def conf_state(self) -> ConfState:
        """Return the membership in the form that is stored."""
    @property
    def campaigns(self) -> tuple[int, int]:
        """Return how many elections it began, and how many it had to postpone."""
    @property
    def is_confirming(self) -> bool:
        """Whether it leads, and waits for a quorum to confirm that for linearizable reads."""
    @property
    def lead_transferee(self) -> int:
        """Return the target of a leadership transfer, 0 for none."""
    @property
    def election_timeout(self) -> int:
        """The ticks without a leader after which it campaigns; drawn anew at a change of role."""
    @election_timeout.setter
    def election_timeout(self, ticks: int) -> None: ...
    @property
    def election_elapsed(self) -> int:
        """Return the ticks since the leader's last message, or its own last quorum check."""
