"""Backups to S3-compatible storage that are killed, or run at the same time."""

import signal
import subprocess

import pytest

from regatta.base import limits
from regatta.cli.backup_files import s3_bucket
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError
from regatta.cli.backup_files.s3_leases import RunLease
from regatta_client import BackupListener
from testing.network import Network
from tests.integration.backups.sites import BUCKET, S3Site, needs_weed
from tests.integration.daemon.backup_commands import LAST_BACKUP, fill
from tests.integration.daemon.node_calls import metrics

pytestmark = [pytest.mark.long, needs_weed]
MIB = 1 << 20
SAVED = {b"key": b"saved"}


@pytest.fixture
def site(s3_site: S3Site) -> S3Site:
    return s3_site


def prepare(site: S3Site) -> str:
    """Take a backup, and add enough data that the next one takes seconds. Return its name."""
    site.db.table("first").put("key", "saved")
    location = site.back_up()
    site.db.table("first").put("key", "later")
    fill(site.node, b"large", 128, MIB // 2)
    return location


def check_large_table_is_restored(site: S3Site, backup: str = "") -> None:
    site.succeed("restore", f"{site.url}/{backup}", "--table=large", "--as=copy")
    assert dict(site.db.table("copy").items()) == dict(site.db.table("large").items())
    site.db.tables.delete("copy")


@pytest.mark.parametrize("flags", [(), ("--incremental",)])
def test_killed_command_leaves_only_what_is_cleaned_up(site: S3Site, flags: tuple[str]) -> None:
    first = prepare(site)
    before, recorded_s = site.objects(), metrics(site.node)[LAST_BACKUP]
    with site.uploading("--keep=1", *flags) as process:
        process.kill()
    assert (site.listed(), site.restored("first")) == ([first], SAVED)
    assert metrics(site.node)[LAST_BACKUP] == recorded_s
    assert len(site.objects().keys() - before) == 2, "a lease, and the file of the first table"
    foreign = f"{first}/foreign"
    site.server.client.create_multipart_upload(Bucket=BUCKET, Key=site.prefix + foreign)
    site.clean_up_an_hour_later()
    assert (site.objects(), site.uploads()) == (before, [foreign])
    site.back_up(*flags)
    check_large_table_is_restored(site)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_stopped_command_leaves_the_backup_unchanged(site: S3Site, number: int) -> None:
    prepare(site)
    before = site.objects()
    with site.uploading("--incremental") as process:
        process.send_signal(number)
        assert "Traceback" not in process.communicate()[0]
    assert process.returncode
    if number == signal.SIGTERM:
        site.clean_up_an_hour_later()
    assert (site.objects(), site.uploads()) == (before, [])


def test_killed_node_fails_the_backup_and_leaves_nothing(site: S3Site) -> None:
    prepare(site)
    before = site.objects()
    with site.uploading("--keep=1") as process:
        site.node.kill_9()
        output = process.communicate()[0]
    assert process.returncode, output
    assert (site.objects(), site.uploads()) == (before, [])
    site.node.start()
    assert site.restored("first") == SAVED


def test_backup_outlasts_restart_of_the_node(site: S3Site) -> None:
    prepare(site)
    with site.uploading("--keep=1") as process:
        site.node.kill_9()
        process.send_signal(signal.SIGSTOP)  # so that its attempts last, however slow the start
        site.node.start()
        process.send_signal(signal.SIGCONT)
        output = process.communicate()[0]
    assert (process.returncode, "retrying" in output) == (0, True), output
    assert (len(site.objects()), site.uploads()) == (3, [])
    check_large_table_is_restored(site)


def test_killed_server_keeps_the_earlier_backup(site: S3Site) -> None:
    first = prepare(site)
    before = site.objects()
    site.user.variables["AWS_MAX_ATTEMPTS"] = "2"
    with site.uploading("--incremental", "--keep=1") as process:
        site.server.kill_9()
        output = process.communicate()[0]
    site.server.start()
    assert (process.returncode, "cannot connect to" in output) == (1, True), output
    assert (site.listed(), site.restored("first")) == ([first], SAVED)
    site.clean_up_an_hour_later()
    assert (site.objects(), site.uploads()) == (before, [])
    assert site.back_up("--incremental") == first
    check_large_table_is_restored(site)


def test_retention_spares_the_backup_that_another_run_adds_to(site: S3Site) -> None:
    first = prepare(site)
    with site.uploading("--incremental") as process:
        process.send_signal(signal.SIGSTOP)
        second = site.back_up("--keep=1")
        process.send_signal(signal.SIGCONT)
        output = process.communicate()[0]
    assert (process.returncode, site.listed()) == (0, [first, second]), output
    check_large_table_is_restored(site, first)
    site.back_up("--incremental", "--keep=1")
    assert site.listed() == [second]


def test_overtaken_incremental_run_withdraws(site: S3Site) -> None:
    prepare(site)
    with site.uploading("--incremental") as process:
        process.send_signal(signal.SIGSTOP)
        site.back_up("--incremental", "--keep=1")
        process.send_signal(signal.SIGCONT)
        output = process.communicate()[0]
    assert (process.returncode, "another backup was added" in output) == (1, True), output
    assert (len(site.objects()), site.uploads()) == (4, [])
    check_large_table_is_restored(site)


def test_every_listed_backup_is_whole_after_concurrent_runs(site: S3Site) -> None:
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    for number in range(3):
        site.db.table("t").put("key", str(number))
        runs = [
            site.user.start("backup", site.url, "--keep=2", *flags, **quiet)
            for flags in ([], ["--incremental"], ["--incremental"], [])
        ]
        assert [run.wait() for run in runs][::3] == [0, 0]
        assert all(site.restored("t", backup=name) for name in site.listed())
        assert site.restored("t") == {b"key": b"%d" % number}


def test_run_whose_lease_may_have_expired_stops(
    site: S3Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    lease = RunLease(Bucket(site.url), "20261227T140230Z-5f0c1e")
    lease.renew()
    monkeypatch.setattr(limits, "s3_lease_s", 0.0)
    with pytest.raises(BucketError, match="no progress"):
        lease.renew()


def test_restore_resumes_broken_download_and_reports_lost_object(
    site: S3Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    fill(site.node, b"large", 128, MIB // 2)
    site.back_up()
    expected = site.db.hash("large")
    (name,) = [name for name in site.objects() if name.endswith(".bak")]
    network = Network({})
    port = network.add_line(1, 2, site.server.port, 0.0)
    monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{port}")
    s3_bucket.client_for.cache_clear()

    class Breaker(BackupListener):
        deletes, count = False, 0

        def progress(self, table: str, done_bytes: int, all_bytes: int) -> None:
            self.count += 1
            if self.count == 8:
                if self.deletes:
                    site.server.client.delete_object(Bucket=BUCKET, Key=site.prefix + name)
                network.do(lambda line: line.cut(), (1, 2))

    try:
        source, breaker = site.reader(), Breaker()
        site.db.restore(source, listener=breaker)
        assert site.db.hash("large") == expected
        site.db.table("large").put("key", "kept")
        breaker.deletes, breaker.count = True, 0
        with pytest.raises(BucketError, match="NoSuchKey"):
            site.db.restore(source, listener=breaker)
        assert site.db.table("large")["key"] == b"kept"
    finally:
        network.close()


def test_slower_run_deletes_neither_its_own_backup_nor_a_newer_one(site: S3Site) -> None:
    site.db.table("first").put("key", "oldest")
    site.back_up()
    first = prepare(site)
    with site.uploading("--incremental", "--keep=1") as process:
        process.send_signal(signal.SIGSTOP)
        second = site.back_up()
        process.send_signal(signal.SIGCONT)
        output = process.communicate()[0]
    assert (process.returncode, site.listed()) == (0, [first, second]), output
