"""Describes what keeps a topic from being consumed, for the log, /readyz and the metrics."""

from collections import Counter
from collections.abc import Iterable, Iterator
from shlex import quote
from typing import NamedTuple

from regatta.config.topic_settings import TopicSettings
from regatta.kafka.decoder import Piece, place_of
from regatta.kafka.decoding.protocol import DECODER, RECORD, REGISTRY, TRUNCATE

SETTINGS, UPGRADE, SPACE, FOLLOWED = "settings", "upgrade", "space", "followed"
# For /readyz, which names no topics because anybody may read it.
STATES = {
    REGISTRY: "waiting for the Schema Registry",
    DECODER: "waiting for the decoding process",
    SPACE: "waiting for disk space or a higher quota",
    UPGRADE: "waiting for all nodes to be upgraded",
    RECORD: "stopped at a record that cannot be decoded",
    TRUNCATE: "stopped at a truncate",
    SETTINGS: "stopped by changed settings, until `regatta tables refill` is run",
    FOLLOWED: "left to the leader cluster",
}


class Obstacle(NamedTuple):
    """Why a topic is not consumed."""

    cause: str  # a key of STATES
    text: str  # what has happened, and what to do
    partition: int = -1  # of the record that cannot be passed, if there is one
    offset: int = -1

    @property
    def retry_s(self) -> float:
        """How long to wait before the next attempt."""
        return 5.0 if self.cause in (RECORD, TRUNCATE) else 1.0


def obstacle_at(piece: Piece) -> Obstacle:
    """Return the obstacle at the end of a piece. A truncate is one if it cannot be applied."""
    assert piece.end is not None
    partition, offset = place_of(piece.end)
    place = f"partition {partition}, offset {offset}"
    text = {
        RECORD: f"stopped at {place}, which cannot be decoded: {piece.problem}. Correct the "
        "topic's settings, or skip such records with its setting on-error=skip",
        TRUNCATE: f"stopped at {place}, which is a truncate: the topic has several partitions, so "
        "it is unknown which of their records came before it. Recreate the topic with one "
        "partition and a new snapshot, or keep the truncated rows with its setting "
        "on-truncate=skip",
    }.get(piece.cause, f"{STATES[piece.cause]} at {place}: {piece.problem}")
    return Obstacle(piece.cause, text, partition, offset)


def changed_settings(settings: TopicSettings) -> Obstacle:
    """Return the obstacle of a table that was filled with other *settings*."""
    return Obstacle(
        SETTINGS,
        f"stopped, since table {settings.table} was filled with other settings; it keeps serving "
        "its keys. Restore the previous --kafka.topic-setting, or give all nodes the new one and "
        f"run `regatta tables refill {quote(settings.table)}`. The new table lacks the keys that "
        "the topic no longer has",
    )


def old_members() -> Obstacle:
    """Return the obstacle of a cluster in which some nodes cannot store a topic's settings."""
    return Obstacle(UPGRADE, f"{STATES[UPGRADE]}, since older ones do not support its settings")


def followed_table(settings: TopicSettings) -> Obstacle:
    """Return the obstacle of a table that only its leader cluster may change."""
    return Obstacle(
        FOLLOWED,
        f"{STATES[FOLLOWED]}, from which table {settings.table} is replicated. Make sure that it "
        "consumes the topic, and remove the topic from --kafka.topics here",
    )


def notices(obstacles: Iterable[Obstacle | None]) -> Iterator[str]:
    """Yield a line for each cause among the *obstacles* of all topics."""
    for cause, count in Counter(one.cause for one in obstacles if one).items():
        topics = "1 topic is" if count == 1 else f"{count} topics are"
        yield f"{topics} {STATES[cause]}: see the log"
