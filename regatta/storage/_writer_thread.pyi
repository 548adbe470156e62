from typing import Self

from typing_extensions import disjoint_base

from regatta.base.measure import Histogram
from regatta.storage._env import Environment

def clear_wake(descriptor: int) -> None:
    """Reset a non-blocking eventfd. Unlike `os.eventfd_read`, this keeps the GIL."""

@disjoint_base
class BatchWriter:
    """Base of the two storage threads; subclasses define how an item is written.

    *wake_descriptor* is an eventfd that is written after each batch and on failure.
    """

    def __new__(cls, environment: Environment, wake_descriptor: int) -> Self: ...
    @property
    def environment(self) -> Environment: ...
    @property
    def queued(self) -> int: ...
    @property
    def done(self) -> int: ...
    @property
    def batches(self) -> int: ...
    @property
    def queued_bytes(self) -> int:
        """The memory taken by all items ever enqueued."""
    @property
    def done_bytes(self) -> int:
        """The memory taken by the committed items."""
    @property
    def batch_time(self) -> Histogram:
        """How long batches took to write, commit and sync."""
    @property
    def committed(self) -> int:
        """The number of items that are done: applied, or durable in the log."""
    @property
    def failure(self) -> str | None:
        """The error that stopped the thread permanently, or None."""
    @property
    def stalled(self) -> str | None:
        """Why the current batch is being retried, or None."""
    @property
    def wants_checkpoint(self) -> bool:
        """Whether enough was written since the last checkpoint that the next one is due."""
    def checkpoint(self) -> int:
        """Make all committed items durable, and return their number.

        Call from one thread at a time. Raises what `Environment.checkpoint` raises.
        """
    def flush(self) -> None:
        """Let the thread write the items enqueued so far. Without a flush they wait."""
    def close(self) -> None:
        """Make the thread write all enqueued items and then exit."""
    def run(self) -> None:
        """Run the storage thread until close() or a failure, without the GIL."""
    @property
    def has_input(self) -> bool:
        """Whether `take_input` has items to take."""
    @property
    def has_work(self) -> bool:
        """Whether `write_batch` has anything to write."""
    def take_input(self) -> None:
        """Take the flushed items. With `write_batch`, it lets a simulation replace `run`."""
    def write_batch(self, is_single: bool) -> None:
        """Commit the items that were taken, or only the next one if *is_single*."""
