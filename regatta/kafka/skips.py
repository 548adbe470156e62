"""Logs skipped records."""

import logging
from collections.abc import Sequence

log = logging.getLogger("regatta.consumer")

lines_max = 100  # per poll


def log_skips(skips: Sequence[tuple[str, int, int, str]]) -> None:
    """Log the skipped records of a poll, given as topic, partition, offset and reason."""
    text = "skipped a record that cannot be stored: topic %s, partition %d, offset %d: %s"
    for skip in skips[:lines_max]:
        log.warning(text, *skip)
    if len(skips) > lines_max:
        text = "skipped %d more, up to topic %s, partition %d, offset %d"
        log.warning(text, len(skips) - lines_max, *skips[-1][:3])
