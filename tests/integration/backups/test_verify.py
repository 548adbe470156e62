"""`regatta backup --verify`."""

import json
import random
from contextlib import suppress
from dataclasses import asdict

import pytest

from regatta.storage.revision_floors import REVISION_BLOCK
from regatta_client import FailedPrecondition
from regatta_client.backup_files import md5
from tests.integration.backups.sites import BackupSite, needs_weed
from tests.integration.cli.user import failure
from tests.integration.daemon.backup_commands import LAST_BACKUP
from tests.integration.daemon.node_calls import metrics
from tests.integration.replication.clusters import Site, wait_until_equal, write_anything

pytestmark = pytest.mark.long


def verified(site: BackupSite, *flags: str) -> list[dict]:
    return site.events("backup", "--verify", site.url, *flags)[:-1]


def edit_manifest(site: BackupSite, **fields: object) -> None:
    """Change the entry of the first table in the newest manifest."""
    name = f"{site.folder(site.listed()[-1])}manifest.json"
    manifest = json.loads(site.get(name))
    manifest["tables"][0] |= fields
    site.put(name, json.dumps(manifest).encode())


@pytest.mark.parametrize(
    "site",
    [pytest.param("directory", marks=pytest.mark.smoke), pytest.param("s3", marks=needs_weed)],
    indirect=True,
)
def test_replay_has_the_keys_and_the_hash_of_the_table(site: BackupSite) -> None:
    table, draw = site.db.table("t"), random.Random(1)
    table.put_many({f"many {number:04}": "value" for number in range(3000)})
    site.back_up()
    table.delete_range(start="many 0500", end="many 2500")  # too many keys to be listed
    table.put("many 1000", "again")
    for _ in range(100):
        with suppress(FailedPrecondition):
            write_anything(table, draw)
    site.back_up("--incremental")
    expected = {"pairs": len(table), "hash": f"{site.db.hash('t'):016x}", "compared": True}
    expected["revision"] = table.revision
    table.put("later", "1")
    (found,) = verified(site)
    assert found | expected == found


def test_no_cluster_is_needed_unless_a_flag_names_it(site: BackupSite) -> None:
    site.db.table("t").put("key", "1")
    site.back_up()
    site.node.kill_9()
    done = site.succeed("backup", "--verify", site.url)
    assert "not compared with the cluster" in done.err
    address = site.user.variables.pop("REGATTA_CLIENT_ADDRESS")
    assert site.succeed("backup", site.url, "--verify") == done._replace(err="")
    assert done.out.decode().startswith("t: 1 key as of revision 2, hash ")
    assert site.run("backup", "--verify", site.url, f"--address={address}").code == 5


def test_every_file_of_every_backup_is_read(site: BackupSite) -> None:
    table = site.db.table("t")
    for flags in ["--keep=2"], ["--incremental"], ["--keep=2"], ["--incremental"]:
        table.put("key", "1")
        site.back_up(*flags)
    site.db.tables.delete("t")
    site.back_up("--incremental")
    assert [event["compared"] for event in verified(site)] == [False, False]
    for name in site.names():
        content = site.get(name)
        site.put(name, content[:-2] + b"!!")
        done = site.run("backup", "--verify", site.url)
        problem = "invalid manifest" if name.endswith(".json") else "checksum mismatch"
        assert (done.code, problem in done.out.decode() + done.err) == (1, True), name
        assert done.out.count(b" hash ") == 1, "the other backup is still verified"
        site.put(name, content)


def test_sound_files_that_cannot_be_restored_are_found(site: BackupSite) -> None:
    site.db.table("t").put("key", "1")
    site.back_up()
    edit_manifest(site, key_count=2)
    assert b"should have 2 keys, but has 1" in site.run("backup", "--verify", site.url).out
    (name,) = [name for name in site.names() if name.endswith(".bak")]
    site.put(name, content := site.get(name)[:-3])
    edit_manifest(site, key_count=1, md5=md5(content).hexdigest())
    assert b"it is truncated" in site.run("backup", "--verify", site.url).out
    site.delete(name)
    assert site.run("backup", "--verify", site.url).code == 1


@pytest.mark.parametrize("order", [[0], [1], [1, 0]])
def test_chain_with_a_hole_is_neither_verified_nor_continued(site, order):
    for value in "012":
        site.db.table("t").put("key", value)
        site.back_up("--incremental")
    changes = site.reader().newest().tables["t"].changes
    edit_manifest(site, changes=[asdict(changes[number]) for number in order])
    assert b"missing or out of order" in site.run("backup", "--verify", site.url).out
    site.back_up("--incremental")
    assert site.restored("t") == {b"key": b"2"}


def test_backup_with_writes_that_a_follower_lacks_is_sound(directory_site, others):
    site = directory_site
    site.db.table("t").put("key", "1")
    others.start(follower := others.node("follower", leaders=(site.node,)))
    wait_until_equal(site.db, region := others.client(follower), "t")
    region.hold("t")
    site.db.table("t").put("key", "2")
    site.back_up()
    address = f"--address=127.0.0.1:{follower.port}"
    assert [event["compared"] for event in verified(site, address)] == [False]
    site.node.kill_9()
    region.promote(force=True)
    assert [event["compared"] for event in verified(site, address)] == [False]


def test_comparison_names_the_key_that_differs(site: BackupSite, others: Site) -> None:
    site.db.table("t").put_many({"a": "1", "b": "1"})
    site.back_up()
    others.start(other := others.node("other"))
    table, address = others.client(other).table("t"), f"--address=127.0.0.1:{other.port}"
    assert [event["compared"] for event in verified(site, address)] == [False]
    table.put_many({"a": "1", "b": "2"})
    done = site.run("backup", "--verify", site.url, address)
    assert (done.code, b"the key b differs" in done.out) == (1, True), done.out
    variables = dict(site.user.variables)
    site.user.variables["REGATTA_CLIENT_ADDRESS"] = f"127.0.0.1:{other.port}"
    assert "it is from another one" in site.succeed("backup", "--verify", site.url).err
    site.user.variables |= variables
    site.succeed("restore", site.url, address)
    assert [event["compared"] for event in verified(site, address)] == [False]
    table.compact(table.put("c", "3").revision)
    assert b"history does not have" in site.succeed("backup", "--verify", site.url, address).out


def test_difference_is_found_after_a_jump_of_the_revision(site: BackupSite) -> None:
    site.db.table("t").put("key", "1")
    site.back_up()
    revision = site.db.table("t").put("key", "2").revision
    [end] = site.reader().newest().tables["t"].ends
    edit_manifest(site, index=revision, ends=[asdict(end) | {"revision": revision}])
    site.db.tables.raise_revision("t", 2 * REVISION_BLOCK)
    assert b"the key key differs" in site.run("backup", "--verify", site.url).out


def test_failed_verification_deletes_and_records_nothing(site: BackupSite) -> None:
    site.db.table("t").put("key", "1")
    backups = [site.back_up("--keep=2") for _ in range(2)]
    recorded_s = metrics(site.node)[LAST_BACKUP]
    edit_manifest(site, key_count=2)
    done = site.run("backup", site.url, "--incremental", "--verify", "--keep=1")
    assert (done.code, "No earlier backup was deleted" in done.err) == (1, True), done.err
    assert (site.listed(), metrics(site.node)[LAST_BACKUP]) == (backups, recorded_s)
    newest = site.back_up("--full-every=1ms", "--verify", "--keep=1")
    assert (site.listed(), site.unlisted()) == ([newest], set())


def test_terminal_shows_a_progress_bar(directory_site: BackupSite) -> None:
    site = directory_site
    site.db.table("t[b]").put("key", "1")
    site.back_up()
    site.user.variables["TERM"] = "xterm"
    code, seen = site.user.see("backup", "--verify", site.url)
    assert (code, "verifying t[b]" in seen, "━" in seen) == (0, True, True), seen


def test_wrong_usage_is_explained(directory_site: BackupSite) -> None:
    site = directory_site
    assert failure(site.run("backup", "--verify", site.url)) == (
        2,
        f"no such directory: {site.url}",
    )
    site.put("notes.txt", b"")
    assert "no backup in" in failure(site.run("backup", "--verify", site.url))[1]
    site.db.table("t").put("key", "1")
    site.back_up()
    for flag, code in ("--list", 2), ("--keep=1", 2), ("--for-regatta", 2), ("--table=x", 3):
        assert failure(site.run("backup", "--verify", site.url, flag))[0] == code
