"""Encodes table state in format 6, for clusters that still have format 6 nodes.

Such nodes have no metadata record and skip the command types that change it. The reverse
translation is `regatta.base.wire._format6`, which describes the encoding.
"""

import struct

from regatta.base.errors import NO_TABLE_META, FailedPrecondition, Reason
from regatta.pb.mvcc_pb2 import Command, KeyValue, TableMeta
from regatta.storage import TableState

UPSTREAM_TOPIC, HOLD_TOPIC, PROMOTION_TOPIC = "(leader)", "(hold)", "(promoted)"
UPSTREAM = struct.Struct("<16sI??")  # cluster, checksum, has_diverged, was_own
AWAITED = b"\xff" * 16  # the incarnation of a followed table until its first copy is complete


def downgrade(command: Command) -> Command:
    """Return a command's format 6 equivalent. Raises FailedPrecondition if there is none."""
    match command.type:
        case Command.CLOSE_TABLE:
            return Command(type=Command.DUMMY, closes_table=True)
        case Command.COMPARE:
            return Command(type=Command.DUMMY, comparison=command.comparison)
        case Command.CANCEL_RESTORE:
            return Command(type=Command.DUMMY, restore=Command.Restore())
        case Command.FINISH_RESTORE:
            return restore_end(command)
        case Command.HOLD | Command.RELEASE:
            held = int(command.type == Command.HOLD)
            return setting(Command.Source(topic=HOLD_TOPIC, previous=1 - held, next=held))
        case Command.SET_UPSTREAM:
            return setting(upstream_source(command.meta.upstream, command.previous_revision))
        case Command.REPLICATED if not command.HasField("restore"):
            source = upstream_source(command.meta.upstream, command.previous_revision)
            return Command(type=Command.REPLICATED, source=source)
        case Command.CREATE_TABLE:
            return creation(command)
        case Command.PROMOTE | Command.RAISE_REVISION | Command.SET_OPTIONS:
            raise FailedPrecondition(NO_TABLE_META, reason=Reason.UPGRADE_REQUIRED)
    return command


def setting(source: Command.Source) -> Command:
    """Return the command that stores a position."""
    return Command(type=Command.DUMMY, source=source)


def upstream_source(upstream: TableMeta.Upstream, previous: int) -> Command.Source:
    """Return the source that moves a table from the revision *previous* to *upstream*."""
    rest = UPSTREAM.pack(
        upstream.cluster, upstream.checksum, upstream.has_diverged, upstream.was_own
    )
    return Command.Source(
        topic=UPSTREAM_TOPIC, previous=previous, next=upstream.revision, topic_id=rest
    )


def promotion_source(revision: int, last_index: int, previous: int = 0) -> Command.Source:
    """Return the source that stores a promotion, replacing the one at revision *previous*."""
    return Command.Source(
        topic=PROMOTION_TOPIC, previous=previous, next=revision, topic_id=last_index.to_bytes(8)
    )


def restore_end(command: Command) -> Command:
    """Return the equivalent of a FINISH_RESTORE."""
    upstream = command.meta.upstream
    if upstream.revision:
        sequence = [setting(upstream_source(upstream, upstream.revision))]
        return Command(type=Command.REPLICATED, restore=command.restore, sequence=sequence)
    return Command(type=Command.DUMMY, restore=command.restore, sequence=state(command).sequence)


def creation(command: Command) -> Command:
    """Return the equivalent of a CREATE_TABLE."""
    value = AWAITED if command.meta.role == TableMeta.FOLLOWED else command.kv.value
    if command.revision_floor:
        value += command.revision_floor.to_bytes(8)
    return Command(type=Command.PUT, kv=KeyValue(key=command.kv.key, value=value))


def promotion_steps(table: TableState) -> list[Command]:
    """Return the commands that promote a followed table. Each requires the one before."""
    upstream, noted = table.meta.upstream, table.meta.promotion
    assert upstream is not None
    steps = [Command(type=Command.RELEASE)] if upstream.is_held else []
    steps.append(Command(type=Command.CANCEL_RESTORE))
    if not upstream.was_own:
        previous = noted.revision if noted else 0
        steps.append(setting(promotion_source(upstream.revision, table.applied_index, previous)))
    return [*steps, setting(Command.Source(topic=UPSTREAM_TOPIC, previous=upstream.revision))]


def state(command: Command) -> Command:
    """Return the `meta` and the `positions` of a command as one sequence of positions."""
    listed = Command()
    for source in command.positions:
        added = listed.sequence.add(type=Command.DUMMY, pairs_max=source.applied, source=source)
        added.source.ClearField("applied")
    upstream, promotion = command.meta.upstream, command.meta.promotion
    if upstream.is_held:
        listed.sequence.append(setting(Command.Source(topic=HOLD_TOPIC, next=1)))
    if upstream.revision:
        listed.sequence.append(setting(upstream_source(upstream, 0)))
    if promotion.revision:
        listed.sequence.append(setting(promotion_source(promotion.revision, promotion.last_index)))
    return listed


def marked(table: TableState) -> TableState:
    """Return a table with the incarnation that it has in format 6."""
    return table._replace(incarnation=AWAITED) if table.meta.is_awaited else table
