"""At a follower cluster, mirrors, watches and reads count their age from the hub."""

import asyncio
import json
import math
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from regatta.cli.exits import NO_RESPONSE
from regatta_client import AsyncClient, Client, Table, Unavailable, Unimplemented, Update, compiled
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.cli.user import User, failure, variables_of
from tests.integration.replication.clusters import Site, sites, standing_still, wait_until_equal

pytestmark = pytest.mark.long

STALE = "this follower cluster may be missing writes"
# Above a mirror's progress interval, so that an age within the cluster does not get there.
old_s = 3.0
READS: dict[str, Callable[..., object]] = {
    "get": lambda table, **options: table.get("k", **options).value,
    "get_many": lambda table, **options: table.get_many(["k"], **options)[0].value,
    "scan": lambda table, **options: next(table.scan(**options)).value,
    "count": lambda table, **options: table.count(**options),
}


class Chain:
    """A hub, a region that follows it, and an edge that follows the region."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.hub = site.node("hub")
        self.region = site.node("region", leaders=(self.hub,))
        self.edge = site.node("edge", leaders=(self.region,))
        site.start(self.hub, self.region, self.edge)
        self.at_hub, self.at_region, self.at_edge = map(
            site.client, (self.hub, self.region, self.edge)
        )

    def create(self, name: str) -> Table:
        """Create a table with the value "old", and return it once the edge has it."""
        self.at_hub.table(name).put("k", "old")
        wait_until_equal(self.at_hub, self.at_edge, name)
        return self.at_edge.table(name)

    def hold_back(self, name: str) -> float:
        """Write the value "new" while the region holds the table; return the time afterwards."""
        self.at_region.hold(name)
        self.at_hub.table(name).put("k", "new")
        return time.monotonic()


@pytest.fixture(scope="module")
def chain(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Chain]:
    for site in sites(tmp_path_factory.mktemp("chain"), certificate):
        yield Chain(site)


@pytest.fixture(scope="module")
def held_s(chain: Chain) -> float:
    """The time by which the hub had a write to the table "held" that the region keeps back."""
    chain.create("held")
    written_s = chain.hold_back("held")
    wait_until(lambda: lag_of(chain.at_edge, "held") > old_s, "the lag below the hold")
    return written_s


@pytest.fixture(params=["compiled", "grpc"])
def at_edge(
    chain: Chain, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> Client:
    """A client of the edge, with each transport."""
    assert compiled.is_used
    monkeypatch.setattr(compiled, "is_used", request.param == "compiled")
    return chain.site.client(chain.edge)


def lag_of(client: Client, name: str) -> float:
    return next(table.lag_s for table in client.replication().tables if table.name == name)


def since(time_s: float) -> float:
    return time.monotonic() - time_s


def progress_of(table: Table) -> Update:
    """Return the first progress report that has a lag."""
    with table.watch(progress_s=0.1) as watch:
        return next(update for update in watch.updates() if update.lag_s is not None)


def follower_of_new_hub(site: Site, *flags: str) -> tuple[Daemon, Daemon]:
    """Start a hub and a follower, which both have the table "flags" with the value "old"."""
    hub = site.node("hub")
    follower = site.node("follower", *flags, leaders=(hub,))
    site.start(hub, follower)
    site.client(hub).table("flags").put("k", "old")
    wait_until_equal(site.client(hub), site.client(follower), "flags")
    return hub, follower


# Mirrors and watches.


def test_new_mirror_is_as_old_as_a_hold_above(at_edge: Client, held_s: float) -> None:
    with at_edge.table("held").mirror() as mirror:
        assert since(held_s) <= mirror.age_s < math.inf
        assert mirror["k"] == b"old"


def test_asyncio_client_counts_from_the_hub(chain: Chain, held_s: float) -> None:
    async def read() -> None:
        ca = chain.site.certificate.certificate_path
        async with AsyncClient(f"localhost:{chain.edge.port}", ca=ca, timeout_s=TIMEOUT_S) as db:
            async with await db.table("held").mirror() as mirror:
                assert since(held_s) <= mirror.age_s
            with pytest.raises(Unavailable, match=STALE):
                await db.table("held").get("k", max_age_s=1, end_to_end=True)

    asyncio.run(read())


def test_progress_has_both_lags(at_edge: Client, held_s: float) -> None:
    missing_s = since(held_s)
    update = progress_of(at_edge.table("held"))
    kind, _, _, lag_s, _ = update
    assert kind == "progress"
    assert missing_s <= lag_s < math.inf
    assert update.local_lag_s < lag_s


def test_both_lags_are_equal_at_the_hub(chain: Chain, held_s: float) -> None:
    update = progress_of(chain.at_hub.table("held"))
    assert update.local_lag_s == update.lag_s


def test_mirror_ages_below_a_hold_and_recovers(chain: Chain) -> None:
    with chain.create("released").mirror() as mirror:
        written_s = chain.hold_back("released")
        wait_until(lambda: mirror.age_s > old_s, "the mirror to age")
        assert (mirror["k"], mirror.error) == (b"old", None)
        chain.at_region.release("released")
        wait_until(lambda: mirror.age_s < since(written_s) - 1, "the mirror to be current")
        assert mirror["k"] == b"new"


def test_cut_off_follower_keeps_its_mirrors_and_plain_reads(site: Site) -> None:
    hub, follower = follower_of_new_hub(site)
    table = site.client(follower).table("flags")
    # A watch of this client leaves a node that is 3 s behind its own cluster.
    impatient = site.client(follower, timeout_s=2).table("flags")
    with impatient.mirror(required=False) as mirror:
        assert mirror.wait_until_loaded(TIMEOUT_S)
        with standing_still(hub):
            wait_until(lambda: mirror.age_s > 2 * old_s and not mirror.error, "the mirror to age")
            assert table.get("k", max_age_s=1).value == b"old"
            with pytest.raises(Unavailable, match=STALE):
                table.get("k", max_age_s=1, end_to_end=True)
            resumed_s = time.monotonic()
        wait_until(lambda: mirror.age_s < since(resumed_s), "the mirror to be current")
    assert table.get("k", max_age_s=1, end_to_end=True).value == b"old"


def test_age_is_unknown_after_a_restart_without_the_hub(site: Site) -> None:
    hub, follower = follower_of_new_hub(site)
    follower.kill_9()
    site.client(hub).table("flags").put("k", "new")
    hub.kill_9()
    site.start(follower)
    table = site.client(follower).table("flags")
    with table.mirror() as mirror:
        assert (mirror["k"], mirror.age_s) == (b"old", math.inf)
        assert progress_of(table).lag_s == math.inf
        with pytest.raises(Unavailable, match="its lag is unknown"):
            table.get("k", max_age_s=math.inf, end_to_end=True)
        site.start(hub)
        wait_until(lambda: mirror.age_s < math.inf and mirror["k"] == b"new", "a known age")


def test_changes_do_not_make_a_delayed_mirror_look_current(site: Site) -> None:
    hub, follower = follower_of_new_hub(site, f"--replication.delay={old_s:g}s")
    table = site.client(hub).table("flags")
    with site.client(follower).table("flags").mirror() as mirror:
        begun_s = time.monotonic()

        def is_old_while_changes_arrive() -> bool:
            table.put("written", str(time.monotonic()))
            has_changes = float(mirror.get("written", b"0")) > begun_s + old_s
            # It also has newer writes than at the start, so its age is not simply growing.
            return has_changes and old_s - 0.5 < mirror.age_s < since(begun_s) - 1

        wait_until(is_old_while_changes_arrive, "an age of the delay")


def test_reloaded_mirror_is_as_old_as_the_delay(site: Site, tmp_path: Path) -> None:
    hub, follower = follower_of_new_hub(site, f"--replication.delay={old_s:g}s")
    at_hub, here = site.client(hub), site.client(follower)
    written_s, ages_s = math.inf, {}
    (backup := tmp_path / "backup").mkdir()
    at_hub.backup(backup)
    at_hub.table("flags").put("k", "replaced")
    wait_until_equal(at_hub, here, "flags")

    def note_age(key: bytes, value: bytes | None) -> None:
        ages_s.setdefault(value, (since(written_s), mirror.age_s))

    with here.table("flags").mirror(on_change=note_age) as mirror:
        at_hub.restore(backup)
        # The next write is later, so that the reloaded table lacks it at first.
        wait_until(lambda: lag_of(here, "flags") > 1 or ages_s, "the restore to be delayed")
        at_hub.table("flags").put("k", "new")
        written_s = time.monotonic()
        wait_until(lambda: b"new" in ages_s, "the last write")
    missing_s, age_s = ages_s.get(b"old", (0, 0))
    assert missing_s <= age_s


# Reads.


@pytest.mark.parametrize("read", READS.values(), ids=READS)
def test_read_below_a_hold_fails_only_end_to_end(
    at_edge: Client, held_s: float, read: Callable[..., object]
) -> None:
    table = at_edge.table("held")
    assert read(table, max_age_s=1) in (b"old", 1)
    assert read(table, max_age_s=3600, end_to_end=True) in (b"old", 1)
    with pytest.raises(Unavailable, match=STALE):
        read(table, max_age_s=1, end_to_end=True)


@pytest.mark.parametrize("name", ["get", "scan", "count"])
def test_linearizable_read_is_bounded_too(chain: Chain, held_s: float, name: str) -> None:
    with pytest.raises(Unavailable, match=STALE):
        READS[name](chain.at_edge.table("held"), max_age_s=1, end_to_end=True, linearizable=True)


def test_linearizable_transaction_is_bounded_too(chain: Chain, held_s: float) -> None:
    with pytest.raises(Unavailable, match=STALE):
        chain.at_edge.table("held").get_many(["k"], max_age_s=1, end_to_end=True, linearizable=True)


def test_table_that_was_never_written_is_read_end_to_end(chain: Chain, at_edge: Client) -> None:
    if "unused" not in {table.name for table in chain.at_hub.tables.list()}:
        chain.at_hub.tables.create("unused")
    wait_until_equal(chain.at_hub, at_edge, "unused")
    for table in chain.at_hub.table("unused"), at_edge.table("unused"):
        for linearizable in False, True:
            age = {"max_age_s": 3600, "end_to_end": True, "linearizable": linearizable}
            assert (table.get("k", **age), table.get_many(["k"], **age)) == (None, [None])
            assert (table.count(**age), list(table.scan(**age))) == (0, [])


def test_read_moves_on_to_a_cluster_that_is_current(chain: Chain, held_s: float) -> None:
    table = chain.site.client(chain.edge, chain.hub).table("held")
    assert table.get("k", max_age_s=1, end_to_end=True).value == b"new"


def test_age_of_zero_includes_every_acknowledged_write(chain: Chain) -> None:
    table = chain.create("current")

    def is_served(value: bytes) -> bool:
        with suppress(Unavailable):
            assert table.get("k", max_age_s=0, end_to_end=True).value == value
            return True
        return False

    for value in b"1", b"2", b"3":
        chain.at_hub.table("current").put("k", value)
        wait_until(lambda value=value: is_served(value), "a read without staleness")


# The command line.


@pytest.fixture
def user(chain: Chain, tmp_path: Path) -> User:
    return User(tmp_path, variables_of(chain.edge))


@pytest.mark.parametrize("words", ["get held k", "get held k k", "scan held", "scan held --count"])
def test_commands_bound_the_age_end_to_end(user: User, held_s: float, words: str) -> None:
    assert user.run(*words.split(), "--max-age=1h", "--end-to-end").code == 0
    code, problem = failure(user.run(*words.split(), "--max-age=1", "--end-to-end"))
    assert code == NO_RESPONSE
    assert problem.startswith(STALE)
    assert problem.endswith("raise --max-age")
    usage = failure(user.run(*words.split(), "--end-to-end"))
    assert usage == (2, "--end-to-end needs --max-age")


def test_watch_command_reports_the_lag(chain: Chain, user: User, held_s: float) -> None:
    pipes: dict[str, Any] = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    chain.create("busy")
    with (
        user.start("watch", "held", **pipes) as behind,
        user.start("watch", "busy", "other", "-o", "json", **pipes) as current,
    ):
        try:
            assert json.loads(current.stdout.readline())["event"] == "progress"
            chain.at_hub.table("busy").put("k", "new")
            assert any("lag_ms" in json.loads(line) for line in current.stdout)
            assert any(b"s behind the cluster that accepts" in line for line in behind.stderr)
        finally:
            behind.kill()
            current.kill()


def test_follower_sends_table_commands_to_the_leader(
    chain: Chain, user: User, held_s: float, tmp_path: Path
) -> None:
    chain.at_hub.backup(tmp_path, tables=["held"])
    for action, *words in [
        ("create", "tables", "create", "other"),
        ("delete", "tables", "delete", "held", "--yes"),
        ("restore", "restore", f"--dir={tmp_path}"),
    ]:
        done = user.run(*words)
        assert done.code == 1
        assert action in done.err.lower()
        assert "on the leader cluster" in done.err
        assert "older" not in done.err
    with pytest.raises(Unimplemented, match="on the leader cluster"):
        chain.at_edge.tables.create("other")
