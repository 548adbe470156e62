"""Compares the events of live and late watchers with the reference."""

from typing import Any

from regatta.pb.regatta_pb2 import Change
from tests.faults.history_model.nodes import LOG_ENTRIES, Node, request_of
from tests.faults.history_model.reference import ALL_KEYS, Keys
from tests.faults.history_model.run import Moment, Run, expect_equal

LIVE_WATCHERS = 4
PROGRESS_MS = 100  # progress reveals a missing event
LATE_REVISIONS_MAX = LOG_ENTRIES - 20  # the cluster may add entries of its own


class Watcher:
    """One watch. It reads responses only in `catch_up`."""

    def __init__(self, run: Run, node: Node, keys: Keys, since: int, **options: bool) -> None:
        self._run, self._node, self._keys, self._revision = run, node, keys, since
        self._options = {
            "keys_only": run.chance(0.2),
            "prev_kv": not run.is_off and run.chance(0.6),
            "every_key": not run.is_off and run.chance(0.6),
            **options,
        }
        self._is_live = since == run.newest
        self._stream = self._open(since_revision=since)
        if self._is_live:
            next(self._stream)

    def _open(self, **position: Any) -> Any:
        fields = {"table": self._run.table, **self._keys._asdict(), **self._options, **position}
        request = request_of("Watch/Watch", progress_interval_ms=PROGRESS_MS, **fields)
        # Only a stream without a timeout is handed over to native code.
        timeout_s = self._run.draw.choice((None, None, 3600))
        return self._node.stub("Watch/Watch")(request, timeout=timeout_s)

    def close(self) -> None:
        self._stream.cancel()

    def catch_up(self) -> bool:
        """Check the events up to the newest revision. Returns False if the watch has ended."""
        run, since = self._run, self._revision
        steps = run.reference.between(since, run.newest)
        expected = [event for step in steps for event in step.events(self._keys, **self._options)]
        found: list[Change] | None = None
        uses_history = self._options["prev_kv"] or self._options["every_key"]
        with run.unless_compacted([self._node], *[Moment(since)] * uses_history, is_lazy=True):
            found = self._receive(len(expected))
        if found is None:
            return False
        expect_equal(found, expected, ("Watch", self._node, self._keys, self._options, since))
        self._revision = run.newest
        self._count(found)
        return True

    def _receive(self, count: int) -> list[Change]:
        found: list[Change] = []
        while len(found) < count:
            response = next(self._stream)
            found += response.changes
            if response.revision >= self._run.newest and not response.more:
                break
            if response.changes and not self._is_live and self._run.chance(0.7):
                self.close()
                self._stream = self._open(resume_token=response.resume_token)
                self._run.seen["watch: resumed within a revision"] += response.more
        return found

    def _count(self, found: list[Change]) -> None:
        puts = [event.put for event in found if event.HasField("put")]
        deleted = [event for event in found if event.deleted]
        kinds = {
            "prev_kv": any(event.HasField("prev_kv") for event in found),
            "every_key": self._options["every_key"] and len(deleted) > 1000,
            "range": any(event.range_end for event in found),
            "expired": any(event.expired for event in found),
            "expiry time": any(put.deadline_ms for put in puts),
            "history off": self._run.is_off
            and any(put.create_revision < put.mod_revision for put in puts),
        }
        for kind, has_happened in kinds.items():
            self._run.seen[f"watch: {'live' if self._is_live else 'late'}, {kind}"] += has_happened
        self._run.seen["follower: watch"] += self._node.is_follower and bool(found)


def open_watchers(run: Run) -> None:
    """Replace the live watchers that have ended, and now and then another one."""
    if run.watchers and run.chance(0.2):
        run.watchers.pop(0).close()
    while len(run.watchers) < LIVE_WATCHERS:
        keys = ALL_KEYS if run.chance(0.4) else run.any_keys()
        run.watchers.append(Watcher(run, run.any_node(), keys, run.newest))


def check_late_watch(run: Run, keys: Keys | None = None, **options: bool) -> None:
    """Watch from an earlier revision, and resume from the tokens of some responses."""
    node = run.any_node()
    first = max(node.log_floor, run.newest - run.draw.choice((3, LATE_REVISIONS_MAX)))
    if first < run.newest:
        since = run.draw.randrange(first, run.newest)
        watcher = Watcher(run, node, keys or run.any_keys(), since, **options)
        watcher.catch_up()
        watcher.close()
