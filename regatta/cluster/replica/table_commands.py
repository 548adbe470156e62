"""Builds the commands and messages that carry a table's metadata and Kafka positions."""

from collections.abc import Callable, Iterable

from regatta.pb import mvcc_pb2
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import Position
from regatta.storage.table_meta import TableMeta, TableRole, Upstream

# Serializes a command in a form that all members of the cluster can apply.
Encode = Callable[[Command], bytes]


def meta_message(meta: TableMeta) -> mvcc_pb2.TableMeta:
    """Return a table's metadata as a message."""
    return mvcc_pb2.TableMeta(
        role=TableRole(meta.role).name,
        upstream=meta.upstream._asdict() if meta.upstream else None,
        promotion=meta.promotion._asdict() if meta.promotion else None,
        revision_offset=meta.revision_offset,
        options=meta.options._asdict() if any(meta.options) else None,
        key_space=meta.key_space._asdict() if meta.key_space.changed else None,
        is_hidden=meta.is_hidden,
        has_logical_quota=meta.has_logical_quota,
    )


def upstream_command(
    kind: Command.CommandType, upstream: Upstream, previous_revision: int = 0
) -> Command:
    """Return a command that moves a table to a position in the upstream cluster."""
    meta = mvcc_pb2.TableMeta(role=mvcc_pb2.TableMeta.FOLLOWED, upstream=upstream._asdict())
    return Command(type=kind, meta=meta, previous_revision=previous_revision)


def retention_command(retention_ms: int) -> Command:
    """Return the command that changes a table's history retention."""
    return Command(
        type=Command.SET_OPTIONS, meta={"options": {"history_retention_ms": retention_ms}}
    )


def quota_command(quota_bytes: int, quota_keys: int) -> Command:
    """Return the command that changes a table's quotas; 0 means no limit."""
    options = {"quota_bytes": quota_bytes, "quota_keys": quota_keys}
    return Command(type=Command.SET_QUOTA, meta={"options": options})


def while_following(command: Command, upstream: Upstream) -> Command:
    """Make a change of options or a CLOSE_TABLE fail once the table's origin has changed."""
    command.meta.role, command.meta.upstream.cluster = mvcc_pb2.TableMeta.FOLLOWED, upstream.cluster
    return command


def drop_origin_condition(command: Command) -> None:
    """Undo `while_following`, since members before format 20 would ignore the condition."""
    if command.type in (Command.SET_OPTIONS, Command.SET_QUOTA, Command.CLOSE_TABLE):
        command.meta.ClearField("role")
        command.meta.ClearField("upstream")


def sources_of(
    positions: Iterable[Position], *, is_conditional: bool = False
) -> list[Command.Source]:
    """Return Kafka positions for the field `positions` of a command.

    With *is_conditional*, the command has no effect if the table is already past one of the
    positions.
    """
    return [
        Command.Source(
            topic=position.topic,
            partition=position.partition,
            previous=position.next if is_conditional else 0,
            next=position.next,
            applied=position.applied,
            skipped=position.skipped,
            topic_id=position.topic_id,
            leader_epoch=position.leader_epoch if position.leader_epoch >= 0 else None,
            complete_ms=position.complete_ms,
            ttl_ms=position.ttl_ms,
            settings=position.settings,
            decoding=Command.Source.Decoding.Name(position.decoding),
            source_table=position.source_table,
            gap_revision=position.gap_revision,
            gap_end=position.gap_end,
            loss_revision=position.loss_revision,
            needs_refill=position.needs_refill,
        )
        for position in positions
    ]
