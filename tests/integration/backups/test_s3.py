"""Backups to S3-compatible storage: large objects, and errors."""

import os
import random
import resource
import ssl
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError
from regatta.cli.backup_files.s3_streams import ObjectPath, ObjectWriter, part_bytes
from testing.authority import Issued
from testing.daemon import free_port
from testing.s3 import READER, S3Server
from tests.integration.backups.sites import S3Site, needs_weed
from tests.integration.cli.user import failure
from tests.integration.daemon.backup_commands import LAST_BACKUP, fill
from tests.integration.daemon.node_calls import metrics

pytestmark = [pytest.mark.long, needs_weed]
MIB = 1 << 20


@pytest.fixture
def site(s3_site: S3Site) -> S3Site:
    return s3_site


def test_backups_are_only_deleted_on_request(site: S3Site) -> None:
    site.db.table("t").put("key", "1")
    kept = [site.back_up() for _ in range(3)]
    assert site.listed() == kept
    assert "is a single backup" in failure(site.run("backup", site.location(kept[1])))[1]
    site.put(f"{kept[2]}/manifest.json", b"[")
    assert "invalid manifest" in failure(site.run("restore", site.url))[1]
    assert site.back_up("--incremental") == kept[1]


def test_intermediate_ca_is_a_trust_anchor(site: S3Site, tmp_path: Path) -> None:
    root = Issued.root(tmp_path)
    team, other_team = root.issue("team", is_ca=True), root.issue("other-team", is_ca=True)
    (tmp_path / "server").mkdir()
    site.db.table("t").put("key", "1")
    with S3Server(tmp_path / "server", team.issue("s3").with_chain(team, root)) as server:
        site.user.variables |= {"AWS_ENDPOINT_URL": server.tls_url}
        site.user.variables |= {"AWS_CA_BUNDLE": str(other_team.certificate_path)}
        assert "certificate verify failed" in failure(site.run("backup", site.url))[1]
        site.user.variables |= {"AWS_CA_BUNDLE": str(team.certificate_path)}
        done = site.run("backup", site.url)
        assert done.code == 0, done.err


def test_intermediate_ca_is_trusted_for_credentials(site: S3Site, tmp_path: Path) -> None:
    class Sts(BaseHTTPRequestHandler):
        """Stands in for AWS's service, and hands out the keys of the site."""

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            body = (
                "<Response><AssumeRoleWithWebIdentityResult><Credentials>"
                f"<AccessKeyId>{key}</AccessKeyId><SecretAccessKey>{secret}</SecretAccessKey>"
                "<SessionToken/><Expiration>2099-01-01T00:00:00Z</Expiration>"
                "</Credentials></AssumeRoleWithWebIdentityResult></Response>"
            )
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

    variables = site.user.variables
    key, secret = variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]
    team = Issued.root(tmp_path).issue("team", is_ca=True)
    issued, context = team.issue("sts"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.certificate_path, issued.key_path)
    (tmp_path / "token").write_text("token")
    site.db.table("t").put("key", "1")
    with HTTPServer(("127.0.0.1", 0), Sts) as sts:
        sts.socket = context.wrap_socket(sts.socket, server_side=True)
        threading.Thread(target=sts.handle_request, daemon=True).start()
        site.user.variables = variables | {
            "AWS_ACCESS_KEY_ID": "",
            "AWS_CA_BUNDLE": str(team.certificate_path),
            "AWS_ENDPOINT_URL_STS": f"https://localhost:{sts.server_port}",
            "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/backup",
            "AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "token"),
        }
        done = site.run("backup", site.url)
    assert done.code == 0, done.err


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
    (tag,) = [item["ETag"] for name, item in site.objects().items() if name.endswith(".bak")]
    assert tag.endswith('-3"'), "three parts"


def test_downloaded_folder_is_a_backup_directory(site: S3Site, tmp_path: Path) -> None:
    site.db.table("t").put("key", "1")
    site.back_up()
    site.db.table("t").put("key", "2")
    site.back_up("--incremental")
    (copy := tmp_path / "downloaded").mkdir()
    for name in site.objects():
        (copy / Path(name).name).write_bytes(site.get(name))
    site.succeed("restore", copy, "--as=copy")
    assert site.db.table("copy")["key"] == b"2"
    assert str(copy) in site.succeed("backup", copy, "--list").out.decode()


def test_errors_name_their_cause(site: S3Site) -> None:
    usual = site.user.variables
    no_keys = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
    closed_port = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{free_port()}"}
    for url, variables, cause in (
        ("s3://missing/path", {}, "the bucket does not exist"),
        (site.url, dict(zip(no_keys, READER, strict=True)), "access denied (PutObject)"),
        (site.url, {"AWS_ACCESS_KEY_ID": "unknown"}, "the access key is unknown"),
        (site.url, {"AWS_SECRET_ACCESS_KEY": "wrong"}, "the signature was rejected"),
        (site.url, no_keys, "no credentials were found"),
        (site.url, {"AWS_PROFILE": "missing"}, "(missing) could not be found"),
        (site.url, closed_port | {"AWS_MAX_ATTEMPTS": "2"}, "cannot connect to"),
        (site.url, {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{site.node.rest_port}"}, "404"),
        (site.url, {"AWS_ENDPOINT_URL": site.server.tls_url}, "certificate verify failed"),
    ):
        site.user.variables = usual | variables
        done = site.run("backup", url)
        assert (done.code, cause in done.err) == (1, True), done.err
        assert len(done.err.splitlines()) <= 2
    site.user.variables = usual | closed_port
    done = site.run("backup", site.url, "--list")
    assert (done.code, "cannot connect to" in done.err, "retrying" in done.err) == (1, True, False)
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
    draw, bucket = random.Random(1), Bucket(site.url)
    content = draw.randbytes(10 * MIB)  # exactly two parts
    writer = ObjectWriter(bucket, "object", 0, lambda: None)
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
    for gibibytes in 0, 1, 39, 40, 100, 312:
        assert part_bytes(gibibytes << 30) * limits.s3_parts_max >= 2 * gibibytes << 30
    assert (part_bytes(30 << 30), part_bytes(1 << 50)) == (8 * MIB, 64 * MIB)
    monkeypatch.setattr(limits, "s3_parts_max", 1)
    writer = ObjectWriter(Bucket(site.url), "object", 0, lambda: None)
    writer.write(bytes(limits.s3_part_bytes + 1))
    with pytest.raises(BucketError, match="too large"):
        writer.finish()
    writer.close()
