"""How the lags in a watch's responses become the age of a mirror, and the lag of an update."""

import asyncio
import json
import math
from collections.abc import AsyncIterator
from typing import Any

import pytest

from regatta.cli.watching.change_lines import as_json
from regatta.cli.watching.notices import with_notices
from regatta_client import Position, Update, clock
from regatta_client.changes import Reader, to_progress
from regatta_client.cluster import UNKNOWN_LAG_MS
from regatta_client.mirrored import Mirrored
from regatta_client.pb.regatta_pb2 import WatchRequest, WatchResponse


class Scripted(Mirrored):
    """A mirror that gets its responses and its time from the test."""

    now_s = 1000.0

    def receive(self, **fields: Any) -> None:
        list(self._apply(WatchResponse(**fields)))

    def load(self, **first: Any) -> None:
        self.receive(state_begin=True, **first)
        self.receive(state_end=True, revision=5)

    def reconnect(self) -> None:
        self._rewind(WatchRequest())


@pytest.fixture
def mirror(monkeypatch: pytest.MonkeyPatch) -> Scripted:
    monkeypatch.setattr(clock, "monotonic", lambda: Scripted.now_s)
    found = Scripted(has_listener=False)
    monkeypatch.setattr(clock, "monotonic", lambda: found.now_s)
    return found


@pytest.mark.parametrize(("lag_ms", "age_s"), [(None, 2), (8000, 10), (UNKNOWN_LAG_MS, math.inf)])
def test_age_of_state_includes_lag_and_transfer(
    mirror: Scripted, lag_ms: int | None, age_s: float
) -> None:
    mirror.receive(state_begin=True, origin_lag_ms=lag_ms)
    assert mirror.age_s == math.inf
    mirror.now_s += 2
    mirror.receive(state_end=True, revision=5)
    assert mirror.age_s == age_s


def test_only_progress_reduces_age(mirror: Scripted) -> None:
    mirror.load(origin_lag_ms=8000)
    mirror.now_s += 1
    mirror.receive(revision=6, changes=[{"put": {"key": b"k", "mod_revision": 6}}])
    assert mirror.age_s == 9
    mirror.receive(revision=6, lag_ms=0, origin_lag_ms=7000)
    assert mirror.age_s == 7


def test_resumed_mirror_is_not_current_before_it_has_caught_up(mirror: Scripted) -> None:
    mirror.load()
    mirror.now_s += 60
    mirror.reconnect()
    mirror.receive(revision=5, origin_lag_ms=0)
    assert mirror.age_s == 60


def test_mirror_keeps_its_age_at_a_node_that_knows_less(mirror: Scripted) -> None:
    mirror.load()
    mirror.now_s += 3
    mirror.reconnect()
    mirror.receive(revision=5, origin_lag_ms=UNKNOWN_LAG_MS)
    mirror.receive(revision=5, lag_ms=0, origin_lag_ms=UNKNOWN_LAG_MS)
    assert mirror.age_s == 3


def test_reload_at_another_cluster_has_the_age_of_that_cluster(mirror: Scripted) -> None:
    mirror.load()
    mirror.reconnect()
    mirror.load(origin_lag_ms=600_000)
    assert mirror.age_s == 600


def test_reload_within_a_call_has_the_age_of_the_last_progress(mirror: Scripted) -> None:
    mirror.load(origin_lag_ms=8000)
    mirror.now_s += 100
    mirror.receive(revision=5, lag_ms=0, origin_lag_ms=8000)
    mirror.now_s += 1
    mirror.load()
    assert mirror.age_s == 9


def test_first_response_reports_no_lag_since_changes_may_follow() -> None:
    (update,) = Reader(WatchRequest()).read(WatchResponse(revision=5, origin_lag_ms=0))
    assert (update.kind, update.lag_s, update.local_lag_s) == ("progress", None, None)


def progress(origin_lag_ms: int | None, lag_ms: int = 0) -> Update:
    return to_progress(WatchResponse(lag_ms=lag_ms, origin_lag_ms=origin_lag_ms), Position(5))


@pytest.mark.parametrize(("lag_ms", "shown"), [(None, 20), (8000, 8000), (UNKNOWN_LAG_MS, None)])
def test_json_progress_has_end_to_end_lag(lag_ms: int | None, shown: int | None) -> None:
    (line,) = as_json(progress(lag_ms, 20), keys_only=False)
    assert json.loads(line) == {"event": "progress", "position": "5", "lag_ms": shown}


def test_watch_command_reports_when_its_cluster_falls_behind_and_recovers(
    capfd: pytest.CaptureFixture[str],
) -> None:
    async def updates() -> AsyncIterator[Update]:
        yield progress(None, 15_000)  # the node lags, not its cluster
        for lag_ms in 500, 12_000, 22_000, 9000, 500, 400, UNKNOWN_LAG_MS:
            yield progress(lag_ms)

    async def read() -> None:
        async for _ in with_notices(updates(), "flags"):
            pass

    asyncio.run(read())
    assert capfd.readouterr().err.splitlines()[1:] == [
        "regatta: this follower cluster is 12.0 s behind the cluster that accepts the writes",
        "regatta: this follower cluster is 0.5 s behind the cluster that accepts the writes",
        "regatta: the lag of this follower cluster is unknown",
    ]
