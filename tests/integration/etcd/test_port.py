"""The etcd port itself: its flags, what it tells about the cluster, and its metrics."""

import subprocess

import grpc
import pytest

from regatta.etcd.pb.rpc_pb2 import AlarmRequest, StatusRequest, StatusResponse
from regatta.pb import regatta_pb2
from testing.daemon import KV, Daemon, unary
from testing.etcd import Client, etcd_address, etcd_url
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.scrape import scrape
from tests.integration.etcd.calls import REQUIRE_LEADER, get, grant, refusal, watching
from tests.integration.etcd.gateway import connected, encoded
from tests.integration.etcd.nodes import TABLE, EtcdSite


def test_status_names_a_member_as_leader(
    shared_daemon: Daemon, etcd: Client, prefix: bytes
) -> None:
    written = etcd.put(key=prefix).header
    status, [member] = etcd.status(), etcd.member_list(linearizable=True).members
    assert status.leader == member.ID == written.member_id
    assert (status.header, status.raftTerm) == (written, written.raft_term)
    assert status.raftIndex >= status.raftAppliedIndex > 0
    assert status.dbSize >= status.dbSizeInUse > 0
    assert tuple(map(int, status.version.split("."))) >= (3, 5, 13)
    assert (member.clientURLs, member.isLearner) == ([etcd_url(shared_daemon)], False)
    assert member.name
    assert not status.errors
    assert not etcd.alarm().alarms


@pytest.mark.parametrize(
    ("service", "method", "advice"),
    [
        ("Cluster", "MemberAdd", "regatta members add"),
        ("Cluster", "MemberRemove", "regatta members remove"),
        ("Cluster", "MemberUpdate", "--raft.address"),
        ("Cluster", "MemberPromote", "regatta members promote"),
        ("Maintenance", "Hash", "regatta hash"),
        ("Maintenance", "HashKV", "regatta hash"),
        ("Maintenance", "MoveLeader", "regatta members transfer"),
        ("Maintenance", "Downgrade", "regatta restore"),
        ("Auth", "AuthEnable", "ACL file"),
        ("Auth", "UserAdd", "ACL file"),
    ],
)
def test_calls_for_operators_name_their_replacement(
    etcd: Client, service: str, method: str, advice: str
) -> None:
    call = unary(etcd.channel, f"etcdserverpb.{service}", method, StatusResponse)
    code, text = refusal(call, StatusRequest(), timeout=TIMEOUT_S)
    assert code == "UNIMPLEMENTED"
    assert advice in text


def test_alarms_cannot_be_raised(etcd: Client) -> None:
    assert refusal(etcd.alarm, action=AlarmRequest.ACTIVATE)[0] == "UNIMPLEMENTED"


def test_each_port_serves_only_its_own_api(shared_daemon: Daemon, etcd: Client) -> None:
    request = regatta_pb2.RangeRequest(table=TABLE.encode(), key=b"key")
    assert refusal(KV(etcd.channel).range, request, timeout=TIMEOUT_S)[0] == "UNIMPLEMENTED"
    credentials = shared_daemon.certificate.client_credentials()
    with Client(f"localhost:{shared_daemon.port}", credentials) as client:
        assert refusal(client.range, key=b"key")[0] == "UNIMPLEMENTED"


@pytest.mark.parametrize(
    "authority", ["#initially=[http://127.0.0.1:1]", "http://127.0.0.1:1", "etcd.example.com"]
)
def test_any_authority_is_accepted(shared_daemon: Daemon, authority: str) -> None:
    """Older versions of Go's client send such values. The header does not choose the server."""
    options = [("grpc.default_authority", authority)]
    with grpc.insecure_channel(etcd_address(shared_daemon), options) as channel:
        status = unary(channel, "etcdserverpb.Maintenance", "Status", StatusResponse)
        assert status(StatusRequest(), timeout=TIMEOUT_S).leader


def test_calls_that_require_a_leader_work_while_there_is_one(etcd: Client, prefix: bytes) -> None:
    etcd.status()  # waits until the table has a leader
    etcd.metadata = REQUIRE_LEADER
    with watching(etcd, key=prefix) as stream:
        grant(etcd, prefix)
        assert stream.receive().events[0].kv == get(etcd, prefix)


@pytest.mark.long
def test_metrics_count_calls_and_watches(
    shared_daemon: Daemon, etcd: Client, prefix: bytes
) -> None:
    etcd.status()
    before = scrape(shared_daemon)
    etcd.put(key=prefix)
    etcd.range(key=prefix)
    etcd.range(key=prefix, sort_target="MOD", range_end=prefix + b"z")
    refusal(etcd.put, key=prefix, lease=404)
    with connected(shared_daemon) as http:
        http.post("/v3/kv/range", key=encoded(prefix))
    after = scrape(shared_daemon)
    handled = after.changes_since(before, "grpc_server_handled_total")
    assert {
        labels[1:3]: count for labels, count in handled.items() if "etcdserverpb.KV" in labels
    } == {
        ("OK", "Put"): 1,
        ("NotFound", "Put"): 1,
        ("OK", "Range"): 3,
    }
    started = after.changes_since(before, "grpc_server_started_total")
    assert {labels[1]: count for labels, count in started.items()} == {"Put": 2, "Range": 3}
    with watching(etcd, key=prefix):
        wait_until(lambda: scrape(shared_daemon)("regatta_watchers") == 1, "one watch")
    wait_until(lambda: scrape(shared_daemon)("regatta_watchers") == 0, "no watch")


@pytest.mark.long
def test_flags_choose_table_and_advertised_address(site: EtcdSite) -> None:
    url = "https://etcd.example.com:2379"
    node = site.started("node", "--etcd.table=chosen", f"--etcd.advertise-address={url}")
    client, operator = site.etcd(node), site.client(node)
    client.put(key=b"key", value=b"1")
    assert [one.name for one in operator.tables.list()] == ["chosen"]
    assert operator.table("chosen")["key"] == b"1"
    assert client.member_list().members[0].clientURLs == [url]


@pytest.mark.long
@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (["--etcd.address=ftp://127.0.0.1:0"], "etcd.address"),
        (["--etcd.advertise-address=ftp://127.0.0.1:0"], "etcd.advertise-address"),
        (["--etcd.table=a/b"], "is not a valid table name"),
        (["--etcd.table="], "is not a valid table name"),
        (["--etcd.max-txn-ops=0"], "must be from 16 to 20000"),
        (["--etcd.max-request-bytes=11MiB"], "must be from 65536 to 10485760"),
        (["--etcd.progress-interval=1ms"], "must be at least 100ms"),
        (["--etcd.address=https://127.0.0.1:0", "--api.address=http://127.0.0.1:0"], "has no TLS"),
        (["--api.ca-filename={certificate}"], "--etcd.address has no TLS"),
        (["--etcd.address=http://127.0.0.1:{rest_port}"], "in use"),
    ],
)
def test_invalid_flags_stop_the_node_with_a_message(
    site: EtcdSite, flags: list[str], message: str
) -> None:
    node = site.node("node")
    values = {"certificate": site.certificate.certificate_path, "rest_port": node.rest_port}
    node.flags += tuple(flag.format(**values) for flag in flags)
    done = subprocess.run(
        node.command(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    assert done.returncode > 0
    assert message in done.stderr
    assert "Traceback" not in done.stderr
