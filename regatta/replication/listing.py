"""Records what the leader's stream says about its clusters, its tables and their revisions."""

import logging
import math

from regatta.base import clock, limits
from regatta.base.errors import Unavailable
from regatta.base.printable import printable, table_name
from regatta.pb.following_pb2 import FollowResponse
from regatta.replication.followed_table import GONE, UNSELECTED, FollowedTable
from regatta.replication.follower_node import Follower
from regatta.replication.lag import UNKNOWN, Lag, Shortfall, absolute_s, listed_s
from regatta.replication.reports import name_characters_max
from regatta.replication.roles.role import Generation
from regatta.storage.table_meta import TableOptions
from regatta.tables.engine import is_table_name
from regatta.tables.history.undo_points import UndoPoint

log = logging.getLogger("regatta.following")

problem_characters_max = 200


def note_stream(follower: Follower, first: FollowResponse) -> None:
    """Handle the first response of a stream."""
    names = [printable(name[:name_characters_max]) for name in first.names]
    if follower.origin not in (b"", first.path[0]):  # both may have accepted writes for a while
        follower.heard_s = UNKNOWN
        for table in follower.tables.values():
            table.lag = Lag()
    heard = list(first.path), names, generation_in(first)
    if (follower.path, follower.names, follower.heard_generation) != heard:
        follower.path, follower.names, follower.heard_generation = heard
        follower.version += 1
    if (lost := range(first.lost_start, first.lost_end)) != follower.lost_revisions:
        follower.lost_revisions, follower.version = lost, follower.version + 1
    follower.hidden = set()
    for name in follower.tables.keys() - {other.name for other in first.tables}:
        note_gone(follower, follower.tables[name])
    if not follower.connected.is_set():
        log.info("following %s, which has %d tables", follower.link.address, len(first.tables))
    follower.problem = ""
    follower.has_lost_leader = follower.has_unrelated_leader = False
    follower.connected.set()
    follower.has_work.set()


def note_beat(follower: Follower, response: FollowResponse, begun_s: float) -> None:
    """Record the leader's revisions. Raises Unavailable if another node may be more recent."""
    for listed in response.tables:
        table = follower.tables.get(listed.name)
        if not listed.is_deleted and follower.options.selected.selects(listed.name):
            note_listed(follower, listed, table, begun_s, is_first=bool(response.path))
        elif table is not None:
            note_gone(follower, table)
        else:
            follower.hidden.discard(listed.name)
    now_s = clock.monotonic()
    follower.heard_s = min(listed_s(response, begun_s), now_s)
    if response.origin_time_ms:
        follower.origin_offset_s = response.origin_time_ms / 1000 - begun_s
    for name in follower.find_unlisted():
        note_gone(follower, follower.add_table(name))
    follower.lagging = {
        followed for followed in follower.lagging if followed.measure(follower.heard_s)
    }
    follower.notify_waiters()
    # A young stream proves nothing about the node: the follower may have read it slowly.
    age_s = now_s - absolute_s(response.as_of_ms, begun_s)
    if age_s > limits.leader_silence_s_max < now_s - begun_s and follower.link.has_choice:
        age = f"{age_s:.0f} s old" if age_s < math.inf else "of unknown age"
        raise Unavailable(f"its tables are {age}")


def note_listed(
    follower: Follower,
    listed: FollowResponse.Table,
    table: FollowedTable | None,
    begun_s: float,
    *,
    is_first: bool,
) -> None:
    """Record the revision, options and lag of one of the leader's tables."""
    # A table that appears with a new stream may be old, but newly permitted.
    before_s = UNKNOWN if is_first and table is None else follower.heard_s
    if table is None:
        if listed.name in follower.roles.reserved_names:
            follower.hidden.add(listed.name)
            return
        if not is_table_name(listed.name):
            return
        table = follower.add_table(listed.name)
    if listed.HasField("history_retention_ms"):
        table.set_options(options_in(listed), follower.origin)
    if table.gone_s is not None:
        table.gone_s, follower.version = None, follower.version + 1
    if not table.lag.leader_revision:
        follower.has_work.set()
    if listed.revision != table.lag.leader_revision or not listed.revision:
        follower.roles.heard.add(listed.name, listed.revision)
        table.hear(listed.revision, before_s)
    as_of_s = absolute_s(listed.as_of_ms, begun_s) if listed.HasField("as_of_ms") else math.inf
    problem = printable(listed.problem[:problem_characters_max])
    table.oldest_leader_revision = listed.oldest_revision
    table.above = Shortfall(as_of_s, problem, listed.delay_ms / 1000)
    follower.lagging.add(table)


def note_gone(follower: Follower, table: FollowedTable) -> None:
    """Record that the leader does not list a table."""
    upstream, is_selected = table.origin()[0], follower.options.selected.selects(table.name)
    table.is_orphan = is_selected and table.is_unverified(upstream, follower.origin)
    if table.is_orphan:  # the cluster looks healthy until the table is marked
        follower.has_work.set()
    if table.gone_s is None:
        has_copy = upstream is not None and upstream.revision > 0
        if has_copy and not (table.is_orphan or table.needs_operator(upstream)):
            reason = GONE if is_selected else UNSELECTED
            name = table_name(table.name)
            log.warning("table %s will be deleted in a day because %s", name, reason)
        table.gone_s, follower.version = clock.monotonic(), follower.version + 1
        table.hear(0, follower.heard_s)
        table.stop()
        follower.lagging.add(table)


def generation_in(first: FollowResponse) -> Generation:
    """Return the generation that the first response of a stream names."""
    return Generation(first.path[0], first.generation or None)


def options_in(listed: FollowResponse.Table) -> TableOptions:
    """Return the options of one of the leader's tables."""
    return TableOptions(listed.history_retention_ms, listed.quota_bytes, listed.quota_keys)


def undo_points_in(follower: Follower, response: FollowResponse) -> list[UndoPoint]:
    """Return the listed undo points of the tables that this cluster follows."""
    return [
        UndoPoint(point.name, point.revision, point.until_ms, point.byte_count)
        for point in response.undo_points[: limits.undo_points_max]
        if point.name in follower.tables
    ]
