"""Reports when no cluster accepts writes, when two do, and when tables follow nobody.

A node knows only what its own connections show. All functions are thread-safe, and their texts name
no table, since any client may read them.
"""

from typing import NamedTuple

from regatta.base import clock, limits
from regatta.base.printable import printable
from regatta.replication.announcing import Announcer
from regatta.replication.follower_node import Follower
from regatta.replication.roles.role import RoleState
from regatta.replication.successors import Successors
from regatta.replication.switchover import UNFINISHED
from regatta.tables.engine import Engine
from regatta.tables.history.epochs import are_related

NO_TAKEOVER = (
    "no cluster is known to accept writes: this one has handed them over, and has not heard from "
    "its successor. Run `regatta replication switchover` there, or if it is lost, `regatta "
    "replication promote` here"
)
NO_UPDATES = (
    "no cluster is known to accept writes: this node has not heard from one for more than "
    f"{limits.leader_silence_s_max:g} s. Bring the leader back, or promote a follower"
)
EARLIER_LEADER = (
    "two clusters accept writes: the former leader at {} has not stepped down. `regatta "
    "replication status` there shows what to do"
)
REBUILT_LEADER = (
    "two clusters accept writes: the former leader at {} has lost its tables. Back it up, and make "
    "it follow this cluster from empty directories and without --tables.names; or remove its "
    "address from --replication.leader-address here"
)
REPLACED_ORIGIN = (
    "two clusters accept writes: another was promoted, and this cluster does not follow it. "
    "`regatta replication status` at this cluster's leader shows what to do"
)
WITHOUT_ADDRESS = (
    "set --replication.leader-address, or run `regatta replication promote`. If this cluster was "
    "never meant to follow, delete the followed tables instead"
)
UNRELATED_LEADER = (
    "the leader's address leads to another cluster. If the writes had moved elsewhere, correct "
    "--replication.leader-address. If the leader was rebuilt, run `regatta replication adopt`"
)
DIVERGED = "the leader has another history. Run `regatta replication rewind`"
NOT_WRITABLE = "a change of this cluster's role is unfinished. The log shows why"


class RoleProblems(NamedTuple):
    """Each text is empty, or says what is wrong and what to do."""

    no_writer: str
    two_writers: str
    unfollowed: str
    unfollowed_count: int

    @property
    def texts(self) -> tuple[str, str, str]:
        """The three texts."""
        return self.no_writer, self.two_writers, self.unfollowed


def missing_writer(follower: Follower) -> str:
    """Return why no cluster is known to accept writes, or an empty string."""
    role, age_s = follower.roles.role, clock.monotonic() - follower.roles.changed_s
    if role.leads or age_s < limits.role_change_s_max:
        return ""
    if role.state is RoleState.HANDING_OVER:
        return NO_TAKEOVER
    if role.state is RoleState.TAKING_OVER:
        return UNFINISHED
    is_silent = age_s > limits.leader_silence_s_max and not follower.is_current
    return NO_UPDATES if is_silent and not follower.has_unrelated_leader else ""


def second_writer(follower: Follower, successors: Successors, announcer: Announcer) -> str:
    """Return how it is known that two clusters accept writes, or an empty string."""
    if notice := successors.notice:
        return notice
    if writer := announcer.writer:
        address, (origin, _) = writer
        text = EARLIER_LEADER if are_related(origin, follower.origin) else REBUILT_LEADER
        return text.format(printable(address))
    claim = successors.claim
    has_other_origin = claim is not None and claim.cluster != follower.origin
    return REPLACED_ORIGIN if has_other_origin and follower.reaches_origin else ""


def unfollowed_tables(engine: Engine, follower: Follower) -> tuple[str, int]:
    """Return why tables neither accept writes nor have a leader, and how many there are."""
    role, count = follower.roles.role, len(engine.tables.followed)
    if role.has_taken_lead:
        is_late = clock.monotonic() > follower.roles.changed_s + limits.role_change_s_max
        cause = NOT_WRITABLE if is_late else ""
    elif role.leads or not follower.link.address:
        cause = WITHOUT_ADDRESS
    elif follower.has_unrelated_leader:
        cause = UNRELATED_LEADER
    else:
        upstreams = filter(None, (table.upstream for table in follower.lagging.copy()))
        cause, count = (
            DIVERGED,
            sum(upstream.has_diverged and not upstream.needs_copy for upstream in upstreams),
        )
    if not (cause and count):
        return "", 0
    subject = "1 table follows" if count == 1 else f"{count} tables follow"
    return f"{subject} nobody: {cause}", count
