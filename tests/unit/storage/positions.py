"""Builds and reads Kafka positions."""

from regatta.pb.mvcc_pb2 import Command
from regatta.storage import Position, ReadSnapshot
from tests.unit.storage.storage import GROUP, Applier


def source(
    previous: int,
    next_offset: int,
    *,
    topic: str = "topic",
    partition: int = 0,
    skipped: int = 0,
    topic_id: bytes = b"",
    leader_epoch: int | None = None,
    complete_ms: int = 0,
    settings: int = 0,
    decoding: str = "UNCHECKED",
    source_table: int = 0,
    gap_end: int = 0,
    loss_revision: int = 0,
    needs_refill: bool = False,
) -> Command.Source:
    return Command.Source(
        topic=topic,
        partition=partition,
        previous=previous,
        next=next_offset,
        skipped=skipped,
        topic_id=topic_id,
        leader_epoch=leader_epoch,
        complete_ms=complete_ms,
        settings=settings,
        decoding=decoding,
        source_table=source_table,
        gap_end=gap_end,
        loss_revision=loss_revision,
        needs_refill=needs_refill,
    )


def sequence(*commands: Command, source: Command.Source | None = None) -> Command:
    return Command(type=Command.SEQUENCE, sequence=commands, source=source)


def positions(applier: Applier) -> list[Position]:
    return ReadSnapshot(applier.machine.environment).positions(GROUP)
