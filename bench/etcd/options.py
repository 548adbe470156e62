"""The options that the rows of bench.etcd share."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Options:
    """The parsed command line; `python -m bench.etcd --help` describes the fields."""

    etcd: str | None
    directory: Path
    rounds: int
    turn_seconds: float
    shape: tuple[int, int]  # connections, and streams on each
    keys: int
    value_bytes: int
    object_bytes: int
    list_keys: int
    page_keys: int
    etcd_page_step: int
    watchers: int
    watch_connections: int
    leases: int
    lease_connections: int
    renewal_seconds: float
    gibibytes: float
