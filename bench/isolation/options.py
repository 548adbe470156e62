"""The options that the measurements of bench.isolation share."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Options:
    """The parsed command line; `python -m bench.isolation --help` describes the fields."""

    before: Path | None
    go_regatta: Path | None
    only: list[str]
    flags: list[str]
    tls: bool
    client_policy: str
    scale: float
    seconds: float
    rounds: int
    directory: Path | None

    def scaled(self, count: int) -> int:
        """Return a number of keys, adjusted by --scale."""
        return max(round(count * self.scale), 100)

    def selects(self, name: str) -> bool:
        """Return whether --only includes a job."""
        return not self.only or name in self.only


def verdict(is_met: bool) -> str:
    """Return the word for a goal."""
    return "met" if is_met else "MISSED"
