"""Backups to S3-compatible storage: increments, retention, restore points and errors."""

import json
import os
import random
import resource
import subprocess
import sys
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError
from regatta.cli.backup_files.s3_streams import ObjectPath, ObjectWriter, part_bytes
from testing.daemon import free_port
from testing.s3 import READER
from tests.integration.cli.user import failure
from tests.integration.daemon.backup_commands import LAST_BACKUP, fill
from tests.integration.daemon.node_calls import metrics
from tests.integration.daemon.s3_site import (
    BUCKET,
    S3Site,
    folder_of,
    needs_weed,
    now_flag,
    s3_server as s3_server,
    site as site,
)

pytestmark = [pytest.mark.long, needs_weed]
MIB = 1 << 20


@pytest.mark.smoke
def test_incremental_backup_is_restored(site: S3Site) -> None:
    table = site.db.table("users")
    table.put("ada", "1")
    first = site.back_up("--incremental")  # a full one, since there is none yet
    table.put("bob", "2")
    assert site.back_up("--incremental") == first
    assert metrics(site.node)[LAST_BACKUP] > 0
    site.db.tables.delete("users")
    site.succeed("restore", f"--dir={site.url}/")
    assert dict(table.items()) == {b"ada": b"1", b"bob": b"2"}
    assert sorted(Path(name).suffix for name in site.objects()) == [".bak", ".changes", ".json"]


def test_large_table_is_streamed_over_tls_without_local_files(site: S3Site) -> None:
    fill(site.node, b"large", 40, MIB // 2)
    site.user.variables |= {
        "AWS_ENDPOINT_URL": site.server.tls_url,
        "AWS_CA_BUNDLE": str(site.node.certificate.certificate_path),
        "HOME": "/nonexistent",
    }
    before = site.db.hash("large")

    def forbid_files() -> None:
        resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))

    for word in "backup", "restore":
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with site.user.start(word, site.url, preexec_fn=forbid_files, **pipes) as process:
            output = process.communicate()[0]
        assert process.returncode == 0, output
        site.db.table("large").put("later", word)
    site.db.table("large").delete("later")
    assert site.db.hash("large") == before
    (tag,) = [one["ETag"] for name, one in site.objects().items() if name.endswith(".bak")]
    assert tag.endswith('-3"'), "three parts"


def test_downloaded_folder_is_a_backup_directory(site: S3Site, tmp_path: Path) -> None:
    site.db.table("t").put("key", "1")
    site.back_up()
    site.db.table("t").put("key", "2")
    site.back_up("--incremental")
    (copy := tmp_path / "downloaded").mkdir()
    for name in site.objects():
        (copy / Path(name).name).write_bytes(site.get(name))
    assert site.restored("t", url=str(copy)) == {b"key": b"2"}
    assert str(copy) in site.succeed("backup", copy, "--list").out.decode()


def test_retention_keeps_newest_backups_and_foreign_objects(site: S3Site) -> None:
    table, kept = site.db.table("t"), []
    for number in range(3):
        table.put("key", f"full {number}")
        kept.append(site.back_up())
        table.put("key", f"added {number}")
        site.back_up("--incremental")
    assert site.listed() == kept, "nothing is deleted by default"
    oldest = folder_of(kept[0])
    foreign = {"notes.txt", f"{oldest}/notes.bak", "running/other", "old/0123456789ab-1.bak"}
    for name in foreign:
        site.put(name, b"not ours")
    site.back_up("--incremental", "--keep=2")
    assert site.listed() == kept[1:]
    ours = {name for name in site.objects() if name.startswith(tuple(map(folder_of, kept[1:])))}
    assert site.objects().keys() - ours == foreign
    assert site.restored("t", url=kept[1]) == {b"key": b"added 1"}
    assert site.restored("t") == {b"key": b"added 2"}
    assert "is a single backup" in failure(site.run("backup", kept[1]))[1]


def test_full_backup_begins_once_it_is_due(site: S3Site) -> None:
    site.db.table("t").put("key", "1")
    first = site.back_up("--incremental", "--full-every=24h")
    assert site.back_up("--full-every=1d", "--keep=1") == first
    second = site.back_up("--incremental", "--full-every=1ms", "--keep=1")
    assert site.listed() == [second] != [first]


def test_backup_of_one_table_does_not_displace_the_others(site: S3Site) -> None:
    for name in "one", "two":
        site.db.table(name).put("key", "old")
    first = site.back_up()
    site.db.table("one").put("key", "new")
    assert site.back_up("--table=one", "--keep=1") == first
    assert (site.restored("one"), site.restored("two")) == ({b"key": b"new"}, {b"key": b"old"})
    assert site.back_up("--table=one", "--table=two", "--keep=1") != first


def test_time_or_revision_selects_the_backup(site: S3Site) -> None:
    table, times, revisions = site.db.table("t"), {}, {}
    too_early = now_flag()
    table.put("key", "0")
    for values in ("a", "b"), ("c", "d"):
        site.back_up()
        for value in values:
            revisions[value] = table.put("key", value).revision
            site.succeed("get", "t", "key")  # so that the next time is in a later millisecond
            times[value] = now_flag()
            site.succeed("get", "t", "key")
        site.back_up("--incremental")
        table.put("key", "never saved on its own")
        times[f"after {value}"] = now_flag()
    for value in "abcd":
        assert site.restored("t", times[value]) == {b"key": value.encode()}
    for value in "ac":
        assert site.restored("t", f"--to={revisions[value]}") == {b"key": value.encode()}
    assert "no backup covers" in site.succeed("restore", site.url, times["after b"]).err
    assert table["key"] == b"b"
    assert "covers only" in failure(site.run("restore", site.url, "--to=2999-01-01"))[1]
    assert "is as old as" in failure(site.run("restore", site.url, too_early))[1]
    assert "covers only" in failure(site.run("restore", site.url, "--to=999999"))[1]
    assert "has no table x" in failure(site.run("restore", site.url, "--table=x"))[1]


def test_listed_time_restores_its_backup(site: S3Site) -> None:
    for name in "one", "two":
        site.db.table(name).put("key", "saved")
    location = site.back_up()
    site.db.table("two").put("key", "later")
    header, line = site.succeed("restore", site.url, "--list").out.decode().splitlines()
    row = dict(zip(header.split(), line.split("  "), strict=False))
    assert row["BACKUP"] == location
    site.succeed("restore", site.url, f"--to={row['TO']}")
    assert site.db.table("two")["key"] == b"saved"


def test_deleted_and_recreated_tables_keep_their_earlier_points(site: S3Site) -> None:
    for name in "deleted", "recreated":
        site.db.table(name).put("key", "old")
    first = site.back_up()
    before = now_flag()
    site.back_up("--incremental")
    for name in "deleted", "recreated":
        site.db.tables.delete(name)
    for name in "created", "recreated":
        site.db.table(name).put("key", "new")
    assert site.back_up("--incremental", "--keep=1") == first

    def restored_names(*flags: str) -> list[str]:
        lines = site.succeed("restore", site.url, "--json", *flags).out.splitlines()
        return [json.loads(line)["table"] for line in lines[:-1]]

    assert restored_names() == ["created", "recreated"]
    assert restored_names(before) == ["deleted", "recreated"]
    assert [site.db.table(name)["key"] for name in ("deleted", "recreated")] == [b"old"] * 2
    given_up = site.succeed("restore", site.url, before, "--give-up").out.decode()
    assert given_up.startswith("deleted: no restore is in progress")


def test_damage_is_reported_and_changes_no_table(site: S3Site) -> None:
    table = site.db.table("t")
    table.put("key", "saved")
    site.back_up()
    (name,) = [name for name in site.objects() if name.endswith(".bak")]
    table.put("key", "current")
    site.put(name, site.get(name)[:-1] + b"!")
    assert "checksum mismatch" in failure(site.run("restore", site.url))[1]
    # The size is right, and an incremental run does not download the file.
    assert site.succeed("backup", site.url, "--incremental").err == ""
    site.server.client.delete_object(Bucket=BUCKET, Key=site.prefix + name)
    assert "the object is missing" in failure(site.run("restore", site.url))[1]
    assert table["key"] == b"current"
    assert "is missing: taking a full" in site.succeed("backup", site.url, "--incremental").err
    assert site.restored("t") == {b"key": b"current"}

    (good,) = site.listed()
    site.put(f"{folder_of(site.back_up())}/manifest.json", b"[")
    assert "invalid manifest" in failure(site.run("restore", site.url))[1]
    newest = site.back_up("--incremental", "--keep=2")
    assert site.listed() == [good, newest], "the damaged backup does not count"


def test_errors_name_their_cause(site: S3Site) -> None:
    usual = site.user.variables
    no_keys = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
    for url, variables, cause in (
        ("s3://missing/path", {}, "the bucket does not exist"),
        (site.url, dict(zip(no_keys, READER, strict=True)), "access denied (PutObject)"),
        (site.url, {"AWS_ACCESS_KEY_ID": "unknown"}, "the access key is unknown"),
        (site.url, {"AWS_SECRET_ACCESS_KEY": "wrong"}, "the signature was rejected"),
        (site.url, no_keys, "no credentials were found"),
        (site.url, {"AWS_PROFILE": "missing"}, "(missing) could not be found"),
        (site.url, {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{free_port()}"}, "cannot connect to"),
        (site.url, {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{site.node.rest_port}"}, "404"),
        (site.url, {"AWS_ENDPOINT_URL": site.server.tls_url}, "certificate verify failed"),
    ):
        site.user.variables = usual | variables
        done = site.run("backup", url)
        assert (done.code, cause in done.err) == (1, True), done.err
        assert len(done.err.splitlines()) <= 2
    site.user.variables = usual
    assert "no backup in" in failure(site.run("restore", site.url))[1]
    for words in (
        ["s3://"],
        ["s3://backups/../x"],
        ["gs://backups/x"],
        [site.url, "--keep=0"],
        [site.url, "--full-every=24"],
        [site.url, "--for-regatta"],
        [site.url, "--dir=."],
        [".", "--keep=1"],
    ):
        assert failure(site.run("backup", *words))[0] == 2, words
    assert site.objects() == {}
    assert metrics(site.node)[LAST_BACKUP] == 0


def test_missing_extra_is_explained(site: S3Site) -> None:
    program = "import sys; sys.modules['boto3'] = None; import regatta.cli.main as m; m.entry()"
    command = [sys.executable, "-c", program, "backup", site.url]
    done = subprocess.run(command, env=site.user.variables, capture_output=True, text=True)
    assert (done.returncode, "pip install 'regatta-kv[s3]'" in done.stderr) == (1, True)


def test_object_is_read_like_a_file(site: S3Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "s3_part_bytes", 5 * MIB)
    monkeypatch.setattr(limits, "s3_equal_parts", 1)
    draw, bucket = random.Random(1), Bucket(site.url)
    content = draw.randbytes(15 * MIB)  # exactly two parts, the second twice as large
    writer = ObjectWriter(bucket, "object", lambda: None)
    writer.write(content)
    writer.finish()
    writer.close()
    assert site.objects()["object"]["ETag"].endswith('-2"')
    with ObjectPath(bucket, "object", len(content)).open("rb") as file:
        for _ in range(60):
            step = draw.choice([0, 100, 70_000, 3 * MIB, -50, -4 * MIB])
            at, size = file.seek(max(file.tell() + step, 0)), draw.choice([1, 13, 300_000])
            assert file.read(size) == content[at : at + size]
        assert (file.seek(0, os.SEEK_END), file.read(1)) == (len(content), b"")


def test_object_size_is_limited(site: S3Site, monkeypatch: pytest.MonkeyPatch) -> None:
    assert sum(map(part_bytes, range(limits.s3_parts_max))) >> 30 == 484
    monkeypatch.setattr(limits, "s3_parts_max", 1)
    writer = ObjectWriter(Bucket(site.url), "object", lambda: None)
    writer.write(bytes(limits.s3_part_bytes + 1))
    with pytest.raises(BucketError, match="too large"):
        writer.finish()
    writer.close()
