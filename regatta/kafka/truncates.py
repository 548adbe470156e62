"""Decides whether a truncate of a database table may delete all keys of a topic's table."""

from collections.abc import Sequence
from functools import reduce

from confluent_kafka import Message

from regatta.config.topic_settings import TopicSettings
from regatta.kafka.decoder import place_of
from regatta.kafka.decoding.protocol import SEVERAL_TABLES, TRUNCATE, merged_tables
from regatta.kafka.obstacles import TopicBlocker
from regatta.kafka.outdated import is_unchecked
from regatta.tables.engine import Position

SKIP = "or keep the truncated rows with its setting on-truncate=skip"


def truncate_obstacle(
    settings: TopicSettings,
    record: Message,
    partition_count: int,
    source_table: int,
    stored: Sequence[Position] = (),
    *,
    can_check: bool = True,
) -> TopicBlocker | None:
    """Return why a truncate cannot be applied, or None if it can.

    *source_table* is that of the truncate, and of the records that are not *stored* yet. Nodes
    *can_check* older records for theirs once all are upgraded.
    """
    partition, offset = place_of(record)
    place = f"partition {partition}, offset {offset}, which is a truncate"
    tables = reduce(merged_tables, (position.source_table for position in stored), source_table)
    if partition_count > 1:
        text = (
            f"stopped at {place}: the topic has several partitions, so it is unknown which of "
            "their records came before it. Recreate the topic with one partition and a new "
            f"snapshot, {SKIP}"
        )
    elif settings.truncates_all:
        return None
    elif tables == SEVERAL_TABLES:
        text = (
            f"stopped at {place}: the table has rows of several database tables, and it is unknown "
            "which keys belong to the truncated one. Delete all keys with the topic's setting "
            f"on-truncate=all, {SKIP}. If the topic now has only one, refill the table"
        )
    elif source_table and any(
        is_unchecked(position) for position in stored if position.partition == partition
    ):
        if not can_check:
            text = f"waiting at {place}, until all nodes are upgraded"
            return TopicBlocker(TRUNCATE, text, partition, offset, is_planned=True)
        text = (
            f"waiting at {place}, until it is known whether earlier records are of other database "
            "tables. If the log shows that this check fails, set on-truncate to all or skip"
        )
    else:
        return None
    return TopicBlocker(TRUNCATE, text, partition, offset)
