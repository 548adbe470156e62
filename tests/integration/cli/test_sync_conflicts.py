"""`regatta sync` leaves no mix if keys or files change while it runs."""

import itertools
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cli.exits import CONDITION_FALSE, FAILED, NO_RESPONSE, SUCCESS, CommandError
from regatta.cli.syncing import attempts
from regatta.cli.syncing.directory import Directory
from regatta.cli.syncing.guards import ranges_without
from regatta_client import Client, Table
from regatta_client.values import includes
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.cli.syncing import fill, sync_with, texts
from tests.integration.cli.user import User, failure, variables_of
from tests.integration.cli.watching import client_of
from tests.integration.replication import clusters

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def _no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(attempts, "first_pause_s", 0)


@pytest.fixture(scope="module")
def limited(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Client]:
    """A client of a node whose transactions have at most 10 comparisons and operations."""
    place = tmp_path_factory.mktemp("limited")
    with Daemon(place, certificate, "--txn.max-operations=10") as node, client_of(node) as client:
        yield client


@pytest.mark.parametrize("bounds", [(b"b", b"c\0"), (b"\0", b"\0")])
def test_ranges_have_all_keys_but_those_left_out(bounds: tuple[bytes, bytes]) -> None:
    keys = [b"\0", b"a", b"b", b"b\0", b"b\0\0", b"c", b"d", b"\xff" * limits.key_bytes_max]
    inside = [key for key in keys if includes(bounds, key)]
    for count in range(len(inside) + 1):
        for others in itertools.combinations(inside, count):
            ranges = list(ranges_without(*bounds, others))
            covered = [key for key_range in ranges for key in keys if includes(key_range, key)]
            assert covered == [key for key in inside if key not in others]


@pytest.mark.parametrize("deletes", [False, True])
@pytest.mark.parametrize("key", ["changed", "new", "same", "other", "x.own"])
@pytest.mark.parametrize("how", ["put", "delete"])
def test_write_of_another_client_restarts_comparison(
    users: Table, tmp_path: Path, how: str, key: str, deletes: bool
) -> None:
    before = {"changed": "0", "same": "1", "x.own": "0"}
    users.put_many(before)
    fill(tmp_path, files := {"changed": "1", "new": "1", "same": "1"})
    write = partial(users.put, key, "2") if how == "put" else partial(users.delete, key)
    sync, count = sync_with(users, tmp_path, write, deletes=deletes)
    is_selected = key in files or (deletes and key == "other")
    is_conflict = is_selected and (how == "put" or key in before)
    assert (len(sync.steps), count) == (1, 2 if is_conflict else 1)
    assert texts(users).items() >= files.items()
    assert users.exists("other") == ((how, key, deletes) == ("put", "other", False))


def test_sync_gives_up_if_keys_keep_changing(users: Table, tmp_path: Path) -> None:
    fill(tmp_path, {"a": "1", "b": "1"})
    with pytest.raises(CommandError, match=r"aborted after 5 .* nothing was written") as caught:
        sync_with(users, tmp_path, *[partial(users.put, "a", "2")] * 5)
    assert (caught.value.exit_code, texts(users)) == (CONDITION_FALSE, {"a": "2"})


@pytest.mark.parametrize("changes", [1, 5])
def test_changing_file_restarts_comparison(
    users: Table, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, changes: int
) -> None:
    fill(tmp_path, {"a": "", "b": ""})
    read, sizes = Directory.read, iter(range(1, changes + 1))

    def read_and_change(directory: Directory, path: bytes) -> bytes:
        data = read(directory, path)
        if path == b"b" and (size := next(sizes, 0)):
            fill(tmp_path, dict.fromkeys("ab", "x" * size))
        return data

    monkeypatch.setattr(Directory, "read", read_and_change)
    if changes == 1:
        sync_with(users, tmp_path)
        assert texts(users) == {"a": "x", "b": "x"}
    else:
        with pytest.raises(CommandError, match="/a has changed while it was read") as caught:
            sync_with(users, tmp_path)
        assert (caught.value.exit_code, texts(users)) == (FAILED, {})


@pytest.mark.parametrize("has_history", [True, False])
@pytest.mark.parametrize("other_count", [0, 1, 10])
@pytest.mark.parametrize("how", ["put", "delete", "elsewhere"])
def test_mix_that_small_guard_misses_is_repaired(
    limited: Client, tmp_path: Path, how: str, other_count: int, has_history: bool
) -> None:
    table = limited.table(f"{how}-{other_count}-{has_history}")
    files = {str(number): "0" for number in range(20)}
    for key in [*files, *(f"{number}.own" for number in range(other_count))]:
        table.put(f"p/{key}", "0")
    if not has_history:
        table.set_retention(0)
    fill(tmp_path, files := files | {"1": "new"})
    write = {
        "put": partial(table.put, "p/2", "other"),
        "delete": partial(table.delete, "p/2"),
        "elsewhere": partial(table.put, "q", "other"),
    }[how]
    sync, _ = sync_with(table, tmp_path, write, prefix=b"p/")
    assert texts(table).items() >= {f"p/{key}": value for key, value in files.items()}.items()
    is_missed = how == "delete" or (how == "put" and other_count == 10)
    assert [step.is_staged for step in sync.steps] == [False] * (2 if is_missed else 1)
    if has_history:
        undo = table.rollback(last_change=True, prefix="p/", dry_run=True)
        assert undo.to_revision == sync.steps[0].previous_revision


@pytest.mark.parametrize("size", [1, 300_000], ids=["many-keys", "many-bytes"])
def test_large_repair_is_part_of_the_same_change(
    limited: Client, tmp_path: Path, size: int
) -> None:
    table = limited.table(f"repaired-{size}")
    files = {f"k{number}": "0" * size for number in range(30)}
    table.replace(files | {"a": "old"})
    fill(tmp_path, files := files | {"a": "new"})
    sync, _ = sync_with(table, tmp_path, partial(table.delete_range, prefix="k"))
    assert (len(sync.steps), texts(table)) == (2, files)
    table.rollback(last_change=True)
    assert texts(table) == {"a": "old"}


@pytest.mark.parametrize("has_table", [True, False])
@pytest.mark.parametrize("key", ["p/0", "p/other", "q"])
def test_staged_sync_detects_write_to_its_prefix(
    limited: Client, tmp_path: Path, key: str, has_table: bool
) -> None:
    table = limited.table(f"staged-{key[-1]}-{has_table}")
    if has_table:
        table.put("p/0", "1")
    fill(tmp_path, files := dict.fromkeys(map(str, range(20)), "1"))
    sync, count = sync_with(table, tmp_path, partial(table.put, key, "2"), prefix=b"p/")
    assert ([step.is_staged for step in sync.steps], count) == ([True], 1 if key == "q" else 2)
    expected = {f"p/{name}": value for name, value in files.items()}
    assert texts(table) == expected | ({"q": "2"} if key == "q" else {})


def test_concurrent_commands_leave_one_of_the_directories(user: User, users: Table) -> None:
    versions = [{"a": "1"}, {"a": "2", "b": "1"}, {"a": "1", "b": "1", "c": "1"}]
    for number, files in enumerate(versions):
        fill(user.home / str(number), files)
    first = users.put_many({"a": "1", "b": "1"})
    line, quiet = ("sync", users.name.decode(), "--delete", "--force"), subprocess.DEVNULL
    for order in itertools.permutations(range(3)):
        running = [user.start(*line, one, stdout=quiet, stderr=quiet) for one in order]
        assert [one.wait(TIMEOUT_S) for one in running] == [SUCCESS] * 3
    revisions = {change.revision for change in users.history(since=first)}
    assert len(revisions) >= 12
    for revision in revisions:
        assert {
            pair.key.decode(): pair.value.decode() for pair in users.scan(at=revision)
        } in versions


def test_follower_cluster_compares_with_leaders_newest_state(
    tmp_path: Path, certificate: Certificate
) -> None:
    for site in clusters.sites(tmp_path, certificate):
        core = site.node("core")
        site.start(core, edge := site.node("edge", leaders=(core,)))
        table, user = site.client(core).table("config"), User(tmp_path, variables_of(edge))
        site.client(core).table("other").put("a", "1")
        clusters.wait_until_followed(site.client(edge), "other")
        fill(tmp_path / "files", {"a": "1"})
        for flags in ["--dry-run"], []:
            assert user.run("sync", "config", "files", *flags).code == SUCCESS
        for _ in range(3):
            assert texts(table) == {"a": "1"}
            table.put("a", "drift")
            sync_with(site.client(edge).table("config"), tmp_path / "files")
        fill(tmp_path / "large", large := dict.fromkeys("abc", "x" * limits.value_bytes_max))
        assert user.run("sync", "large", "large", "--keys").code == SUCCESS
        assert texts(site.client(edge).table("large")) == large
        assert user.run("replication", "hold", "config").code == SUCCESS
        table.put("a", "drift")
        code, problem = failure(user.run("sync", "config", "files", "--dry-run", "--exit-code"))
        assert (code, "has not caught up" in problem) == (NO_RESPONSE, True)
