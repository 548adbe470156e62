"""What the port of --replication.address serves, and to whom."""

import hashlib
import http.client
import socket
from contextlib import closing

import grpc
import pytest

from regatta.pb.regatta_pb2 import PutRequest
from testing.authority import Authority, Identified
from testing.daemon import CHANNEL_OPTIONS, free_port
from testing.waiting import TIMEOUT_S
from tests.integration.replication.clusters import wait_until_equal, wait_until_followed

Code = grpc.StatusCode
PUT, TOKEN = "/regatta.v1.KV/Put", "a-token-for-followers"


def status_of(channel, path=PUT, token=""):
    request = PutRequest(table=b"t", key=b"k").SerializeToString() if path == PUT else b""
    metadata = [("authorization", f"Bearer {token}")] if token else []
    try:
        channel.unary_unary(path)(request, timeout=TIMEOUT_S, metadata=metadata)
    except grpc.RpcError as error:
        return error.code()
    return Code.OK


def put_status(site, port, client=None, token=""):
    """Return the status of a put over TLS, with the certificate in the directory *client*."""
    pair = [(client / name).read_bytes() for name in ("client.key", "client.crt")] if client else []
    trusted = grpc.ssl_channel_credentials(site.certificate.certificate_path.read_bytes(), *pair)
    with grpc.secure_channel(f"localhost:{port}", trusted, CHANNEL_OPTIONS) as channel:
        return status_of(channel, token=token)


def tls_flags(site, port, ca):
    return (
        f"--replication.address=https://127.0.0.1:{port}",
        f"--replication.cert-filename={site.certificate.certificate_path}",
        f"--replication.key-filename={site.certificate.key_path}",
        f"--replication.ca-filename={ca}",
    )


def acl_flag(directory):
    digest = hashlib.sha256(TOKEN.encode()).hexdigest()
    grants = "grants: [{rights: [read, write]}]"
    (file := directory / "access.yaml").write_text(
        f"eu: {{cn: eu, {grants}}}\nus: {{token-sha256: '{digest}', {grants}}}\n"
    )
    file.chmod(0o600)
    return f"--api.access-filename={file}"


def start_with_client_certificates(site, hub, authority):
    """Start a node whose API port requires certificates; return that of the client "eu"."""
    server, client = authority.node("localhost"), authority.client("eu")
    hub.certificate = Identified(server / "server.crt", server / "server.key", client)
    hub.flags += (f"--api.ca-filename={authority.directory / 'ca.crt'}",)
    site.start(hub)
    return client


@pytest.mark.long
def test_port_serves_followers_and_nothing_else(site):
    port = free_port()
    hub = site.node("hub", f"--replication.address=http://127.0.0.1:{port}", "--api.reflection-api")
    region = site.node("region", f"--replication.leader-address=http://127.0.0.1:{port}")
    site.start(hub, region)
    there, here = site.client(hub), site.client(region)
    there.table("t").put("k", "first")
    wait_until_followed(here, "t")
    revision = here.table("t").put("k", "forwarded").revision
    here.table("t").replace({"k": "replaced"})
    here.table("t").rollback(revision)
    assert [pair.value for pair in wait_until_equal(there, here, "t")] == [b"forwarded"]

    with grpc.insecure_channel(f"127.0.0.1:{port}", CHANNEL_OPTIONS) as channel:
        assert status_of(channel, "/replication.v1.Metadata/Get") is Code.OK
        for method in "Tables/List", "Maintenance/Reset", "Members/List", "Cluster/Status":
            assert status_of(channel, f"/regatta.v1.{method}") is Code.UNIMPLEMENTED
        assert status_of(channel, "/maintenance.v1.Maintenance/Backup") is Code.UNIMPLEMENTED
    for method, path in ("GET", "/v1/tables/t/keys/k"), ("POST", PUT):
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)) as rest:
            rest.request(method, path, headers={"Content-Type": "application/grpc"})
            assert rest.getresponse().status in (403, 415, 505)


@pytest.mark.long
def test_follower_on_port_can_take_over(site):
    port = free_port()
    hub = site.member("hub", f"--replication.address=http://127.0.0.1:{port}")
    region = site.member("region", f"--replication.leader-address=http://127.0.0.1:{port}")
    site.start(hub, region)
    there, here = site.client(hub), site.client(region)
    there.table("t").put("k", "before")
    wait_until_followed(here, "t")
    assert here.switchover().table_count == 1
    here.table("t").put("k", "after")
    assert [pair.value for pair in wait_until_equal(here, there, "t")] == [b"after"]


@pytest.mark.long
def test_port_requires_certificate_from_its_ca_and_applies_acl(site, tmp_path):
    port, followers = free_port(), Authority(tmp_path / "followers")
    flags = tls_flags(site, port, followers.directory / "ca.crt")
    site.start(site.node("hub", *flags, acl_flag(tmp_path)))
    assert put_status(site, port, followers.client("eu")) is Code.OK
    assert put_status(site, port, followers.client("other")) is Code.PERMISSION_DENIED
    assert put_status(site, port, token=TOKEN) is Code.UNAVAILABLE
    assert put_status(site, port, Authority(tmp_path / "else").client("eu")) is Code.UNAVAILABLE


@pytest.mark.long
def test_followers_ca_cannot_issue_names_of_api_clients(site, tmp_path):
    port, followers = free_port(), Authority(tmp_path / "followers")
    flags = tls_flags(site, port, followers.directory / "ca.crt")
    hub = site.node("hub", *flags, acl_flag(tmp_path))
    start_with_client_certificates(site, hub, Authority(tmp_path / "clients"))
    namesake = followers.client("eu")
    assert put_status(site, port, namesake) is Code.UNAUTHENTICATED
    assert put_status(site, port, namesake, TOKEN) is Code.OK


@pytest.mark.long
def test_allowed_name_applies_if_both_ports_have_one_ca(site, tmp_path):
    port, authority = free_port(), Authority(tmp_path / "clients")
    flags = tls_flags(site, port, authority.directory / "ca.crt")
    hub = site.node("hub", *flags, "--api.allowed-cn=eu")
    allowed = start_with_client_certificates(site, hub, authority)
    assert put_status(site, port, allowed) is Code.OK
    assert put_status(site, port, authority.client("other")) is Code.PERMISSION_DENIED


@pytest.mark.long
@pytest.mark.parametrize("fault", ["port of the API", "missing CA"])
def test_node_runs_without_port_that_cannot_be_opened(site, tmp_path, fault):
    hub, port = site.node("hub"), free_port()
    if fault == "missing CA":
        hub.flags += tls_flags(site, port, tmp_path / "missing.crt")
    else:
        hub.flags += (f"--replication.address=http://127.0.0.1:{hub.port}",)
    site.start(hub)
    hub.wait_for_line("the replication port stays closed")
    assert ("missing.crt" if fault == "missing CA" else "already in use") in hub.stderr
    site.client(hub).table("t").put("k", "v")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port))
    assert hub.stop() == 0
