"""What the product promises, whatever is done to it."""

from enum import Enum


class Invariant(Enum):
    DURABILITY = "an acknowledged write stays; after a promotion, in the table or the saved file"
    AGREEMENT = "all copies at one position are equal, and the table really had these contents"
    BACKUPS = "a backup restores such a state, with its options, until retention removes it"
    EFFECTS = "a success has its whole effect, and what was not applied or not asked for has none"
    ONE_WRITER = "one cluster accepts the writes, and once faults stop, all others catch up"
    LOCKS = "a lock has at most one holder, and its tokens rise"
    LOCALITY = "a local table never leaves its cluster"
    HEALTH = "what has stopped or diverged does not look healthy, and the named remedy works"
    ROBUSTNESS = "nothing crashes, hangs or reports an internal error"

    def violation(self, summary: str, *details: object) -> "Violation":
        """*summary* must be the same whenever the same fault shows, so that a script can shrink."""
        return Violation(f"{self.name.lower()}: {summary}", "\n".join(map(str, details)))

    def check(self, holds: object, summary: str, *details: object) -> None:
        if not holds:
            raise self.violation(summary, *details)


class Violation(Exception):
    def __init__(self, summary: str, details: str) -> None:
        super().__init__(summary, details)
        self.summary, self.details = summary, details
