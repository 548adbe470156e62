from collections.abc import Callable
from typing import Any, Self, final

from typing_extensions import disjoint_base

from regatta.etcd.duplex import Outlet
from regatta.etcd.pb.rpc_pb2 import WatchCreateRequest

@final
class WatchOutlet:
    """Takes the events for the watchers of one stream."""

    def __new__(cls, outlet: Outlet) -> Self: ...

@disjoint_base
class EtcdWatcher:
    """One watch of a stream."""

    revision: int
    """It needs no event up to this one. While it has joined, see also `sent_revision`."""
    has_news: bool
    """Set whenever it is sent an event."""

    def __init__(
        self,
        id: int,
        request: WatchCreateRequest,
        outlet: WatchOutlet,
        on_behind: Callable[[Any], None],
    ) -> None:
        """*on_behind* is called with the watcher if it is removed without getting its events."""
    @property
    def id(self) -> int: ...
    @property
    def key(self) -> bytes: ...
    @property
    def range_end(self) -> bytes: ...
    @property
    def prev_kv(self) -> bool: ...
    @property
    def has_joined(self) -> bool:
        """Whether it is among some EtcdWatchers."""

@final
class EtcdWatchers:
    """Watchers that get the changes of one reader of the log, after *revision*.

    The owner calls `take` until a revision is complete, then `seal`, and then `send` until
    `sent_revision` has reached `revision`. It must remove all watchers in the end. Events up to
    the revision *compacted* have no previous value. If it *is_shared*, a watcher that does not read
    its responses falls behind.
    """

    def __new__(cls, revision: int, *, compacted: int = 0, is_shared: bool = True) -> Self: ...
    @property
    def revision(self) -> int:
        """The last revision that was taken, perhaps in part."""
    @property
    def sent_revision(self) -> int:
        """All watchers were sent their events up to this revision."""
    @property
    def changed(self) -> int:
        """The revision of the last change that was taken; 0 for none."""
    @property
    def count(self) -> int:
        """The number of watchers."""
    def add(self, watcher: EtcdWatcher) -> bool:
        """Let a watcher join. Returns False if it lacks changes that were already taken."""
    def remove(self, watcher: EtcdWatcher) -> None:
        """Remove a watcher if it has joined, and update its revision."""
    def release(self) -> None:
        """Make all watchers fall behind."""
    def take(self, response: bytes) -> bool:
        """Collect the events of an encoded regatta.v1.WatchResponse.

        The watchers whose events exceed `etcd_held_bytes_max` will fall behind. Returns False if
        that applies to all watchers that have events.
        """
    def seal(self, revision: int) -> None:
        """Note that all changes up to *revision* were taken."""
    def send(self, cluster: int, member: int, term: int, count_max: int) -> None:
        """Send up to *count_max* responses with these header fields."""
