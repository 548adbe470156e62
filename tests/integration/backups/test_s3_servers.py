"""Backups to S3 servers that are down for a while, lose responses, or differ from SeaweedFS."""

import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

import boto3
import pytest
from botocore.config import Config

from regatta.base import limits
from regatta.cli.backup_files import s3_bucket
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError
from regatta.cli.backup_files.s3_storage import BucketStorage
from tests.integration.backups.s3_proxy import Behaviour, error, proxy
from tests.integration.backups.sites import S3Site, needs_weed
from tests.integration.daemon.backup_commands import fill

pytestmark = [pytest.mark.long, needs_weed]
MIB = 1 << 20


@pytest.fixture
def site(s3_site: S3Site) -> S3Site:
    fill(s3_site.node, b"large", 40, MIB // 2)  # three parts
    return s3_site


@contextmanager
def behaving(site: S3Site, behaviour: Behaviour, **variables: str) -> Iterator[str]:
    """Make the user's commands reach the server through a proxy, and yield its URL."""
    usual = site.user.variables
    with proxy(site.server.port, behaviour) as url:
        site.user.variables = usual | variables | {"AWS_ENDPOINT_URL": url}
        yield url
    site.user.variables = usual


def check_is_whole(site: S3Site) -> None:
    assert site.restored("large") == dict(site.db.table("large").items())
    assert (site.unlisted(), site.uploads()) == (set(), [])


@pytest.mark.parametrize("command", ["backup", "restore"])
def test_command_outlasts_outage_of_a_minute(site: S3Site, command: str) -> None:
    site.back_up()
    begun_s, download_count = [], 0

    def has_outage(request, forward):
        nonlocal download_count
        download_count += request.path.endswith(".bak") and request.method == "GET"
        if not begun_s and (request.query.get("partNumber") == "2" or download_count == 3):
            begun_s.append(time.monotonic())
        if begun_s and time.monotonic() < begun_s[0] + 61:
            return error(503, "ServiceUnavailable")
        return forward()

    with behaving(site, has_outage):
        assert "retrying for 90 s" in site.succeed(command, site.url).err
    check_is_whole(site)


def test_backup_outlasts_restart_of_the_server(site: S3Site) -> None:
    with site.uploading() as process:
        site.server.kill_9()
        assert "retrying" in process.stdout.readline()
        site.server.start()
        output = process.communicate()[0]
    assert process.returncode == 0, output
    check_is_whole(site)


@pytest.mark.parametrize("command", ["backup", "restore", "backup --verify"])
def test_command_may_begin_during_an_outage(site: S3Site, command: str) -> None:
    site.back_up()
    site.server.kill_9()
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with site.user.start(*command.split(), site.url, **pipes) as process:
        warning = process.stdout.readline()
        site.server.start()
        output = process.communicate()[0]
    assert re.search("cannot connect to .*; retrying", warning)
    assert process.returncode == 0, output
    check_is_whole(site)


def test_retries_end(site: S3Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "s3_outage_s_max", 0.5)
    with behaving(site, lambda *_: error(503, "SlowDown")) as url:
        monkeypatch.setenv("AWS_ENDPOINT_URL", url)
        s3_bucket.client_for.cache_clear()
        with pytest.raises(BucketError, match="SlowDown"):
            Bucket(site.url).children()


@pytest.mark.parametrize("source", ["variable", "file"])
def test_configured_number_of_attempts_is_made(site: S3Site, source: str, tmp_path) -> None:
    requests = []

    def fails(request, forward):
        requests.append(request)
        return error(503, "ServiceUnavailable")

    (config := tmp_path / "config").write_text("[default]\nmax_attempts = 3\nretry_mode = legacy\n")
    setting = (
        {"AWS_MAX_ATTEMPTS": "3"} if source == "variable" else {"AWS_CONFIG_FILE": str(config)}
    )
    with behaving(site, fails, **setting):
        assert site.run("backup", site.url).code == 1
    mode = "standard" if source == "variable" else "legacy"
    assert [f"retry-mode#{mode}" in request.headers["User-Agent"] for request in requests] == [
        True
    ] * 3


def test_any_response_may_be_lost(site: S3Site) -> None:
    """Each request takes effect, but its first response is a proxy's timeout."""
    seen = set()

    def loses_responses(request, forward):
        key = request.method, request.path, str(request.query), request.headers["Content-MD5"]
        is_repeated, response = key in seen, forward()
        seen.add(key)
        if is_repeated and request.method == "POST" and "uploadId" in request.query:
            return error(404, "NoSuchUpload")  # as MinIO does
        return response if is_repeated else error(504, "GatewayTimeout")

    with behaving(site, loses_responses):
        for flags in [], ["--keep=1"], ["--incremental"]:
            site.db.table("large").put("key", str(flags))
            site.back_up(*flags)
    assert len(site.listed()) == 1
    check_is_whole(site)


def test_lost_upload_is_not_taken_for_a_complete_one(site: S3Site) -> None:
    def forgets(request, forward):
        is_completion = request.method == "POST" and "uploadId" in request.query
        return error(404, "NoSuchUpload") if is_completion else forward()

    with behaving(site, forgets):
        assert site.run("backup", site.url).code == 1
    assert (site.names(), site.uploads()) == (set(), [])


@pytest.mark.parametrize("is_killed", [False, True])
def test_uploads_are_aborted_without_listing_a_folder(
    site: S3Site, is_killed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    def like_minio(request, forward):
        if "uploads" in request.query and request.query.get("prefix", "").endswith("/"):
            return error(200, "")._replace(body=b"<R><IsTruncated>false</IsTruncated></R>")
        is_refused = request.query.get("partNumber") == "2" and not is_killed
        return error(400, "QuotaExceeded") if is_refused else forward()

    with behaving(site, like_minio) as url:
        if is_killed:
            with site.uploading() as process:
                process.kill()
            monkeypatch.setenv("AWS_ENDPOINT_URL", url)
            s3_bucket.client_for.cache_clear()
            site.clean_up_an_hour_later()
        else:
            assert site.run("backup", site.url).code == 1
    assert (site.names(), site.uploads()) == (set(), [])


@pytest.mark.parametrize("storage_class", ["GLACIER", "DEEP_ARCHIVE", "INTELLIGENT_TIERING"])
def test_archived_file_is_not_continued(site: S3Site, storage_class: str) -> None:
    site.back_up()
    (archived,) = [name.partition("/")[2] for name in site.names() if name.endswith(".bak")]

    def archives(request, forward):
        response = forward()
        if request.path.endswith(archived) and request.method == "HEAD":
            status = "x-amz-archive-status", "ARCHIVE_ACCESS"
            return response._replace(headers=(*response.headers, status))
        if request.path.endswith(archived):
            return error(403, "InvalidObjectState")
        entry = rf"({archived}</Key>.*?<StorageClass>)STANDARD".encode()
        return response._replace(body=re.sub(entry, rb"\1" + storage_class.encode(), response.body))

    with behaving(site, archives):
        assert "from the archive first" in site.run("restore", site.url).err
        done = site.succeed("backup", site.url, "--incremental")
        assert "is in an archive storage class: taking a full backup" in done.err
        check_is_whole(site)


def test_increment_downloads_no_earlier_file(site: S3Site) -> None:
    site.back_up()
    site.db.table("large").put("key", "1")
    downloads = []

    def records(request, forward):
        if request.method == "GET" and not request.query:
            downloads.append(request.path.rpartition("/")[2])
        return forward()

    with behaving(site, records):
        site.back_up("--incremental")
    assert set(downloads) == {"manifest.json"}


def test_parts_are_equal_and_fit_the_size_that_a_proxy_is_told_to_accept(site: S3Site) -> None:
    sizes = []

    def records(request, forward):
        if "partNumber" in request.query:
            sizes.append(int(request.headers["Content-Length"]))
        return forward()

    fill(site.node, b"large", 56, MIB // 2)
    with behaving(site, records):
        site.back_up()
    assert len(sizes) > 3
    assert set(sizes[:-1]) == {limits.s3_part_bytes}

    refusal = error(413, "")._replace(body=b"<html><body>Too large</body></html>")
    with behaving(site, lambda one, send: refusal if "partNumber" in one.query else send()):
        done = site.run("backup", site.url)
    assert done.code == 1
    assert f"accept request bodies of {limits.s3_part_bytes_max // MIB} MiB" in done.err


def test_denied_upload_mentions_kms_key(site: S3Site) -> None:
    def denies(request, forward):
        return error(403, "AccessDenied") if "partNumber" in request.query else forward()

    with behaving(site, denies):
        done = site.run("backup", site.url)
    assert done.code == 1
    assert "access denied (UploadPart)" in done.err
    assert "KMS key" in done.err


def test_denied_deletions_are_reported(site: S3Site) -> None:
    def denies(request, forward):
        return error(403, "AccessDenied") if request.method == "DELETE" else forward()

    with behaving(site, denies):
        warnings = [site.succeed("backup", site.url, "--keep=1").err for _ in range(2)]
    assert all("the cleanup is not" in text and "access denied" in text for text in warnings)
    assert f"{site.listed()[0]} is kept" in warnings[1]


def test_manifest_of_a_faster_run_is_not_overwritten(site: S3Site) -> None:
    site.back_up()
    site.db.table("large").put("key", "1")
    direct, is_overtaken = site.user.variables, False

    def overtakes(request, forward):
        nonlocal is_overtaken
        if request.method == "PUT" and request.path.endswith("manifest.json") and not is_overtaken:
            is_overtaken, site.user.variables = True, direct
            site.db.table("large").put("key", "2")
            site.back_up("--incremental")
        return forward()

    with behaving(site, overtakes):
        assert "another backup was added" in site.run("backup", site.url, "--incremental").err
    assert site.restored("large")[b"key"] == b"2"


@pytest.mark.parametrize("refusal", [(501, "NotImplemented"), (412, "PreconditionFailed")])
def test_server_needs_no_conditional_writes(site: S3Site, refusal: tuple[int, str]) -> None:
    site.back_up()
    site.db.table("large").put("key", "1")
    with behaving(site, lambda one, send: error(*refusal) if one.headers["If-Match"] else send()):
        site.back_up("--incremental")
    check_is_whole(site)


def test_directory_bucket_gets_no_content_md5(site: S3Site) -> None:
    bucket, headers = "backups--zone--x-s3", []
    # With an IP address, the bucket is not put into the host name.
    boto3.client(
        "s3",
        endpoint_url=f"http://127.0.0.1:{site.server.port}",
        config=Config(s3={"disable_s3_express_session_auth": True}),
    ).create_bucket(Bucket=bucket)

    def records(request, forward):
        headers.extend([request.headers] * (request.method == "PUT"))
        return forward()

    with behaving(site, records, AWS_S3_DISABLE_EXPRESS_SESSION_AUTH="true"):
        site.succeed("backup", f"s3://{bucket}/path", "--incremental", "--verify")
    assert {header["Content-MD5"] for header in headers} == {None}
    assert {len(header["X-Amz-Content-SHA256"]) for header in headers} == {64}


def test_listing_has_several_pages(site: S3Site) -> None:
    names = {f"folder/{number}" for number in range(1001)}
    for name in names:
        site.put(name, b"")
    assert len(BucketStorage(Bucket(site.url)).stat("folder", map(str, range(2000)))) == len(names)
