"""The options that the measurements of bench.history share."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Options:
    """The parsed command line; `python -m bench.history --help` describes the fields."""

    before: list[Path]
    etcd: Path | None
    scale: float
    seconds: float
    budget: str | None
    rounds: int
    starts: int
    shape: tuple[int, int]  # connections, and streams on each

    def scaled(self, key_count: int) -> int:
        """Return a number of keys, adjusted by --scale."""
        return max(round(key_count * self.scale), 10)

    def budget_flags(self, default: str) -> list[str]:
        """Return the daemon's flags for --budget, or else for *default*."""
        return [f"--history.max-bytes={self.budget or default}"]
