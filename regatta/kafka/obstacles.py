"""Describes what keeps a topic from being consumed, for the log, /readyz and the metrics."""

from shlex import quote
from typing import NamedTuple

from regatta.config.topic_settings import TopicSettings
from regatta.kafka.decoder import DecodedPart, place_of
from regatta.kafka.decoding.protocol import DECODER, RECORD, REGISTRY, SERIALIZER, TRUNCATE
from regatta.kafka.hints import foreign_framing

SETTINGS, UPGRADE, SPACE, FOLLOWED = "settings", "upgrade", "space", "followed"
OF_TABLES = (SETTINGS, UPGRADE, FOLLOWED)  # causes that don't depend on a node's partitions
# For /readyz, which names no topics because anybody may read it.
STATES = {
    REGISTRY: "waiting for the Schema Registry",
    DECODER: "waiting for the decoding process",
    SPACE: "waiting for disk space or a higher quota",
    UPGRADE: "waiting for all nodes to be upgraded",
    RECORD: "stopped at a record that cannot be decoded",
    TRUNCATE: "stopped at a truncate",
    SERIALIZER: "stopped until the setting `serializer` is given",
    SETTINGS: "stopped by changed settings, until `regatta tables refill TABLE` is run",
    FOLLOWED: "left to the leader cluster",
}


class TopicBlocker(NamedTuple):
    """Why a topic is not consumed."""

    cause: str  # a key of STATES
    text: str  # what has happened, and what to do
    partition: int = -1  # of the record that cannot be passed, if there is one
    offset: int = -1
    is_planned: bool = False  # part of an upgrade or of following, so the node is healthy

    @property
    def retry_s(self) -> float:
        """How long to wait before the next attempt."""
        return 5.0 if self.cause in (RECORD, TRUNCATE, SERIALIZER) else 1.0


def obstacle_at(part: DecodedPart, table: str = "") -> TopicBlocker:
    """Return the obstacle at the end of a part, other than a truncate.

    With a *table*, a refill of it is among the remedies.
    """
    assert part.end is not None
    partition, offset = place_of(part.end)
    place = f"partition {partition}, offset {offset}"
    skip = "skip such records with the topic's setting on-error=skip"
    if part.incomplete_key is None:
        correction = foreign_framing(part.end) or "Correct the topic's settings"
        remedy = f"{correction}, or {skip}"
    else:
        refill = f". Or try `regatta tables refill {quote(table)}`" if table else ""
        remedy = f"Then {skip}{refill}"
    text = {
        RECORD: f"stopped at {place}, which cannot be decoded: {part.problem}. {remedy}",
        SERIALIZER: f"stopped at {place}, whose Avro bytes lack the length that Apicurio's "
        "serializer writes. If the producer uses Confluent's, give the topic the setting "
        "serializer=confluent, and then refill its table, which may have misread earlier records. "
        "Otherwise set serializer=apicurio",
    }.get(part.cause, f"{STATES[part.cause]} at {place}: {part.problem}")
    return TopicBlocker(part.cause, text, partition, offset)


def changed_settings(settings: TopicSettings) -> TopicBlocker:
    """Return the obstacle of a table that was filled with other *settings*."""
    return TopicBlocker(
        SETTINGS,
        f"stopped, since table {settings.table} was filled with other settings; it keeps serving "
        "its keys. Restore the previous --kafka.topic-setting, or give all nodes the new one and "
        f"run `regatta tables refill {quote(settings.table)}`. The new table lacks the keys that "
        "the topic no longer has",
    )


def old_members() -> TopicBlocker:
    """Return the obstacle of a cluster in which some nodes cannot store a topic's settings."""
    return TopicBlocker(
        UPGRADE, f"{STATES[UPGRADE]}, since older ones do not support its settings", is_planned=True
    )


def followed_table(settings: TopicSettings) -> TopicBlocker:
    """Return the obstacle of a table that only its leader cluster may change."""
    return TopicBlocker(
        FOLLOWED,
        f"{STATES[FOLLOWED]}, from which table {settings.table} is replicated. Make sure that it "
        "consumes the topic, and remove the topic from --kafka.topics here",
        is_planned=True,
    )
