"""`regatta migrate-etcd` copies a real etcd into a node, completely or not at all."""

import json
import signal
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

import grpc
import pytest

from regatta.base import limits
from regatta.cli import main
from regatta.cli.exits import DENIED, FAILED, INTERRUPTED, NO_RESPONSE, SUCCESS, WRONG_USAGE
from regatta.etcd.migration import records
from regatta.storage import leases
from testing.authority import Authority
from testing.daemon import Daemon, free_port
from testing.etcd import Client, Etcd, etcd_client, etcd_cluster, etcd_daemon, etcd_url, real_etcd
from testing.waiting import wait_until
from tests.integration.cli.user import Done, User, variables_of

pytestmark = pytest.mark.long

EVERYTHING = {"key": b"\0", "range_end": b"\0"}
LARGE_REQUESTS = f"--max-request-bytes={64 * limits.MIB}"
OLD = [b"old"]  # the keys of the table before each test
Action = Callable[[], object]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Daemon]:
    with etcd_daemon(tmp_path_factory.mktemp("node")) as found:
        yield found


@pytest.fixture
def target(node: Daemon) -> Iterator[Client]:
    """A client for the node's key space, which has only the keys in OLD."""
    with etcd_client(node) as client:
        client.delete_range(**EVERYTHING)
        client.put(key=OLD[0])
        yield client


@pytest.fixture
def etcd() -> Iterator[Etcd]:
    with real_etcd(LARGE_REQUESTS) as found:
        yield found


@pytest.fixture
def source(etcd: Etcd) -> Iterator[Client]:
    with etcd.client() as client:
        yield client


@pytest.fixture
def user(node: Daemon, tmp_path: Path) -> User:
    return User(tmp_path, variables_of(node))


@pytest.fixture
def migrate_during(
    node: Daemon, etcd: Etcd, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> Callable[..., Done]:
    """Run the command in this process, and call an action after the first page of keys."""
    read_pages = records.read_pages

    def run(action: Action, *flags: str) -> Done:
        def pages(*arguments: Any) -> Iterator[Any]:
            found = read_pages(*arguments)
            yield next(found)
            action()
            yield from found

        monkeypatch.setattr(records, "read_pages", pages)
        code = main.main(["migrate-etcd", url_of(etcd), "--yes", *flags])
        out, err = capfd.readouterr()
        return Done(code, out.encode(), err)

    for name, value in variables_of(node).items():
        monkeypatch.setenv(name, value)
    return run


def notices(done: Done) -> list[str]:
    """Return the lines on standard error, without the progress that a slow run prints."""
    return [line for line in done.err.splitlines() if not line.endswith(" per second")]


def failure(done: Done) -> tuple[int, str]:
    assert done.out == b""
    return done.code, notices(done)[0].removeprefix("regatta: ")


def url_of(etcd: Etcd) -> str:
    return f"http://{etcd.address}"


def fill(client: Client, count: int, value: bytes = b"value", **fields: int) -> None:
    puts = [{"key": b"key-%d" % number, "value": value, **fields} for number in range(count)]
    for at in range(0, count, 100):
        client.txn(success=[{"request_put": put} for put in puts[at : at + 100]])


def keys_of(client: Client) -> list[bytes]:
    return [pair.key for pair in client.range(**EVERYTHING, keys_only=True).kvs]


def assert_equal(source: Client, target: Client) -> None:
    keys = keys_of(source)
    assert keys_of(target) == keys
    assert all(target.range(key=key).kvs == source.range(key=key).kvs for key in keys)


def test_keys_keep_revisions_versions_and_leases(
    etcd: Etcd, source: Client, target: Client, user: User
) -> None:
    ttls_s = {7: 600, -7: 900, (1 << 63) - 1: 9_000_000_000, -(1 << 63): 700, 8: 800}
    for lease, ttl_s in ttls_s.items():
        source.lease_grant(ID=lease, TTL=ttl_s)
    fill(source, 1000)
    fill(source, 300, lease=7)
    for lease in ttls_s.keys() - {8}:
        source.put(key=b"lease/%d" % lease, lease=lease)
    for key in (b"\0", b"\0\0", b"\xff", b"\xff" * 2, b"k" * limits.key_bytes_max):
        source.put(key=key, value=bytes(range(256)))
    revision = source.delete_range(key=b"key-500").header.revision

    done = user.run("migrate-etcd", url_of(etcd), "--yes")
    assert (done.code, notices(done)) == (SUCCESS, [])
    assert done.out.startswith(b"copied 1,008 keys and 5 leases of etcd's revision %d" % revision)
    assert_equal(source, target)
    assert {lease.ID for lease in target.lease_leases().leases} == ttls_s.keys()
    for lease, ttl_s in ttls_s.items():
        ours, theirs = (one.lease_time_to_live(ID=lease, keys=True) for one in (target, source))
        assert (ours.grantedTTL, sorted(ours.keys)) == (ttl_s, sorted(theirs.keys))
        assert ttl_s - 300 < ours.TTL <= ttl_s + 1

    with pytest.raises(grpc.RpcError, match="required revision has been compacted"):
        target.range(key=b"key-1", revision=revision)
    with target.watch() as watch:
        watch.create(key=b"key-1", start_revision=revision + 1)
        assert watch.receive().created
        assert watch.receive().compact_revision > revision

    before = target.range(key=b"key-1").kvs[0]
    unchanged = {"key": b"key-1", "target": "MOD", "mod_revision": before.mod_revision}
    updated = target.txn(compare=[unchanged], success=[{"request_put": {"key": b"key-1"}}])
    assert updated.succeeded
    assert updated.header.revision > revision
    after = target.range(key=b"key-1").kvs[0]
    assert (after.create_revision, after.version) == (before.create_revision, 3)
    with target.lease_keep_alive() as renewals:
        assert renewals.renew(7).TTL == 600
    target.lease_revoke(ID=7)
    assert target.range(**EVERYTHING, count_only=True).count == 1008 - 300


def test_lease_starts_again_and_then_expires(
    source: Client, target: Client, migrate_during: Callable[..., Done]
) -> None:
    fill(source, 20)
    source.put(key=b"leased", lease=source.lease_grant(TTL=10).ID)
    done = migrate_during(lambda: wait_until(lambda: len(keys_of(source)) == 20, "expiry in etcd"))
    assert (done.code, notices(done)) == (SUCCESS, [])  # an expiry does not count as a write
    assert b"leased" in keys_of(target)
    wait_until(lambda: b"leased" not in keys_of(target), "expiry in the table")


def test_key_of_ended_lease_is_left_out(
    source: Client,
    target: Client,
    migrate_during: Callable[..., Done],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for lease in (1, 2):
        source.put(key=b"%d" % lease, lease=source.lease_grant(ID=lease, TTL=600).ID)

    def incomplete_list(_: object) -> list[int]:
        source.lease_revoke(ID=1)
        return []

    monkeypatch.setattr(records.EtcdSource, "lease_ids", incomplete_list)
    done = migrate_during(lambda: None)
    assert (done.code, notices(done)) == (SUCCESS, ["regatta: left out 1 key of ended leases"])
    assert_equal(source, target)
    assert target.lease_time_to_live(ID=2, keys=True).keys == [b"2"]


def test_large_values_after_small_ones(
    etcd: Etcd, source: Client, target: Client, user: User
) -> None:
    fill(source, 600)
    for number in range(30):  # more than one response may have
        source.put(key=b"key-9/%d" % number, value=bytes([number]) * limits.value_bytes_max)
    assert user.run("migrate-etcd", url_of(etcd), "--yes").code == SUCCESS
    assert_equal(source, target)


def test_table_with_keys_needs_confirmation(etcd: Etcd, target: Client, user: User) -> None:
    done = user.run("migrate-etcd", url_of(etcd))
    assert failure(done) == (WRONG_USAGE, "table etcd is not empty")
    assert "Add --yes." in done.err
    assert user.see("migrate-etcd", url_of(etcd), typed="n\n")[0] == SUCCESS
    assert keys_of(target) == OLD
    code, seen = user.see("migrate-etcd", url_of(etcd), typed="y\n")
    assert (code, keys_of(target)) == (SUCCESS, []), seen
    assert user.run("migrate-etcd", url_of(etcd)).code == SUCCESS


def test_regatta_is_copied_into_new_table(node: Daemon, target: Client, user: User) -> None:
    assert user.run("tables", "raise-revision", "etcd", f"--above={3 * 10**15}").code == SUCCESS
    revision = target.put(key=b"a", value=b"1").header.revision
    done = user.run("migrate-etcd", etcd_url(node), "--table=copy")
    assert (done.code, notices(done)) == (SUCCESS, [])
    assert int(done.out.split()[-1]) > revision
    assert user.run("get", "copy", "a").out == b"1"


def test_all_nodes_of_cluster_have_the_copy(etcd: Etcd, source: Client, tmp_path: Path) -> None:
    fill(source, 100)
    fill(source, 50, lease=source.lease_grant(TTL=600).ID)
    with etcd_cluster(tmp_path) as nodes:
        done = User(tmp_path, variables_of(nodes[1])).run("migrate-etcd", url_of(etcd))
        assert done.code == SUCCESS, done.err
        for node in nodes:
            with etcd_client(node) as target:
                assert_equal(source, target)


@pytest.mark.parametrize("lost", [b"key-1", leases.lease_key(7)], ids=["key", "lease"])
def test_incomplete_copy_does_not_replace_the_table(
    source: Client,
    target: Client,
    migrate_during: Callable[..., Done],
    monkeypatch: pytest.MonkeyPatch,
    lost: bytes,
) -> None:
    source.lease_grant(ID=7, TTL=600)
    fill(source, 3)
    put = records.put_record
    monkeypatch.setattr(records, "put_record", lambda **one: put(**one) * (one["key"] != lost))
    code, problem = failure(migrate_during(lambda: None))
    assert (code, "should have 4 keys, but has 3" in problem) == (FAILED, True)
    assert keys_of(target) == OLD


def test_dry_run_checks_the_cluster(etcd: Etcd, tmp_path: Path) -> None:
    kafka = f"--kafka.brokers=127.0.0.1:{free_port()}", "--kafka.topics=fed"
    with etcd_daemon(tmp_path, *kafka, "--maintenance.token=sesame") as node:
        user = User(tmp_path, variables_of(node))
        command = "migrate-etcd", url_of(etcd), "--dry-run"
        done = user.run(*command)
        assert (done.code, "this would fail" in done.err) == (SUCCESS, True)
        assert user.run(*command, "--token=sesame", "--table=fed").code == FAILED
        done = user.run(*command, "--token=sesame", "--table=new")
        assert (done.code, notices(done)) == (SUCCESS, [])
        assert b"new" not in user.run("tables").out


def test_table_limit_and_loss_of_a_deleted_table_are_announced(etcd: Etcd, tmp_path: Path) -> None:
    flags = "--history.retention=0", "--tables.max=2", "--tables.auto-create=false"
    with etcd_daemon(tmp_path, *flags) as node:
        user = User(tmp_path, variables_of(node))
        command = "migrate-etcd", url_of(etcd)
        for name in "etcd", "old":
            user.run("tables", "create", name)
            user.run("put", name, "key", "1")
        done = user.run(*command, "--table=new", "--dry-run")
        assert (done.code, "--tables.max is 2" in done.err) == (FAILED, True)
        user.run("tables", "set-retention", "old", "--to=1h")
        user.run("tables", "delete", "old", "--yes")
        seen = user.see(*command, "--table=old", typed="n\n")[1]
        assert seen.index("cannot be undone") < seen.index("[y/N]")
        for flags in ["--dry-run"], []:
            done = user.run(*command, "--table=old", *flags)
            assert (done.code, "cannot be undone" in done.err) == (SUCCESS, True)
        assert "cannot be rolled back" in user.run(*command, "--yes").err


def test_dry_run_needs_no_node(etcd: Etcd, source: Client, tmp_path: Path) -> None:
    fill(source, 10)
    nowhere = {"REGATTA_CLIENT_ADDRESS": f"unix://{tmp_path}/missing"}
    done = User(tmp_path, nowhere).run("migrate-etcd", url_of(etcd), "--dry-run")
    assert done.out.startswith(b"can copy 10 keys and 0 leases of etcd's revision 2, read in ")


@pytest.mark.parametrize(
    ("key", "value_bytes", "problem"),
    [
        (b"z" * 1025, 0, 'z..." has 1,025 bytes, but the limit is 1,024'),
        (b"z", 2 * limits.MIB + 1, '"z" has a value of 2,097,153 bytes, but the limit is'),
        (b"z", 33 * limits.MIB, '"z" has a value of more than 2,097,152 bytes'),
        (leases.PREFIX + b"z", 0, "begins with the prefix that is reserved for leases"),
    ],
    ids=["key", "value", "response", "reserved"],
)
def test_key_that_cannot_be_stored_is_named(
    etcd: Etcd, target: Client, user: User, key: bytes, value_bytes: int, problem: str
) -> None:
    with etcd.client() as source:
        fill(source, 1000, bytes(1000))
        source.put(key=key, value=bytes(value_bytes))
    for flag in ("--dry-run", "--yes"):
        code, text = failure(user.run("migrate-etcd", url_of(etcd), flag))
        assert code == FAILED
        assert problem in text
    assert keys_of(target) == OLD


def test_lease_may_be_full_but_not_overfull(
    etcd: Etcd, source: Client, target: Client, user: User
) -> None:
    lease = source.lease_grant(TTL=600).ID
    count, rest = divmod(limits.lease_keys_bytes_max, 1024)
    assert rest == 0
    puts = [{"request_put": {"key": b"%01016d" % n, "lease": lease}} for n in range(count)]
    for at in range(0, count, 100):
        source.txn(success=puts[at : at + 100])
    assert user.run("migrate-etcd", url_of(etcd), "--yes").code == SUCCESS
    assert len(target.lease_time_to_live(ID=lease, keys=True).keys) == count
    source.put(key=b"z", lease=lease)
    code, text = failure(user.run("migrate-etcd", url_of(etcd), "--yes"))
    assert code == FAILED
    assert text.startswith(f'key "z" does not fit in its lease {lease:x}')


@pytest.mark.parametrize("write", ["put", "delete_range"])
def test_write_during_copy_is_an_error_unless_allowed(
    source: Client, target: Client, migrate_during: Callable[..., Done], write: str
) -> None:
    fill(source, 20, lease=source.lease_grant(TTL=600).ID)
    done = migrate_during(lambda: getattr(source, write)(key=b"key-8"))
    written = "etcd was written to during the copy: it is at revision"
    assert failure(done) == (FAILED, f"{written} 3, but the copy is of revision 2")
    assert keys_of(target) == OLD
    before = source.range(**EVERYTHING).kvs
    done = migrate_during(lambda: getattr(source, write)(key=b"key-9"), "--allow-writes")
    assert done.code == SUCCESS
    assert notices(done) == [f"regatta: {written} 4; the table lacks the changes after 3"]
    assert target.range(**EVERYTHING).kvs == before


def test_compaction_during_copy_is_an_error(
    source: Client, target: Client, migrate_during: Callable[..., Done]
) -> None:
    fill(source, 20)
    done = migrate_during(lambda: source.compact(revision=source.put(key=b"a").header.revision))
    assert done.code == FAILED
    assert notices(done)[0].startswith("regatta: etcd was compacted during the copy")
    assert keys_of(target) == OLD


def test_copy_survives_restart_of_etcd_but_not_its_loss(
    etcd: Etcd, source: Client, target: Client, migrate_during: Callable[..., Done]
) -> None:
    def restart() -> None:
        etcd.kill_9()
        etcd.start()

    fill(source, 20)
    done = migrate_during(etcd.kill_9, "--timeout=2")
    assert (done.code, keys_of(target)) == (NO_RESPONSE, OLD)
    assert "No keys were changed." in done.err
    etcd.start()
    assert migrate_during(restart).code == SUCCESS
    assert len(keys_of(target)) == 20


@pytest.mark.parametrize(
    ("number", "code"), [(signal.SIGINT, INTERRUPTED), (signal.SIGKILL, -signal.SIGKILL)]
)
def test_interrupted_run_changes_nothing(
    etcd: Etcd, source: Client, target: Client, user: User, number: int, code: int
) -> None:
    # The command sends all keys, and then waits where it would check for writes.
    script = (
        "import time; from regatta.cli.main import entry;"
        "from regatta.etcd.migration.records import EtcdCopy;"
        "EtcdCopy.later_revision = lambda _: (print(flush=True), time.sleep(600)); entry()"
    )
    fill(source, 2000, bytes(1000))
    command = ["python", "-c", script, "migrate-etcd", url_of(etcd), "--yes"]
    with subprocess.Popen(command, env=user.variables, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline() == b"\n"
        process.send_signal(number)
    assert (process.returncode, keys_of(target)) == (code, OLD)
    assert user.run("migrate-etcd", url_of(etcd), "--yes").code == SUCCESS
    assert len(keys_of(target)) == 2000


def test_tls_with_client_certificate(target: Client, user: User, tmp_path: Path) -> None:
    authority = Authority(tmp_path / "authority")
    own, caller = authority.node("localhost", "127.0.0.1"), authority.client("alice")
    url = f"https://127.0.0.1:{free_port()}"
    etcd = Etcd(tmp_path)
    etcd.flags = (
        f"--listen-client-urls={url_of(etcd)},{url}",
        *(f"--cert-file={own / 'server.crt'}", f"--key-file={own / 'server.key'}"),
        *("--client-cert-auth", f"--trusted-ca-file={own / 'ca.crt'}"),
    )
    command = "migrate-etcd", url, "--yes", f"--etcd-ca={own / 'ca.crt'}"
    identity = f"--etcd-cert={caller / 'client.crt'}", f"--etcd-key={caller / 'client.key'}"
    try:
        etcd.start()
        for incomplete in (command, (*command[:-1], *identity)):
            code, text = failure(user.run(*incomplete))
            assert code == NO_RESPONSE
            assert text.startswith(f"no connection to etcd at {url}")
        assert user.run(*command, *identity).code == SUCCESS
    finally:
        etcd.kill_9()
    assert keys_of(target) == []


def call_auth(etcd: Etcd, path: str, token: str = "", **fields: str) -> None:
    """Call a method that manages users, through etcd's JSON gateway."""
    headers = {"Authorization": token} if token else {}
    request = Request(f"{url_of(etcd)}/v3/auth/{path}", json.dumps(fields).encode(), headers)
    build_opener(ProxyHandler({})).open(request).close()


def require_passwords(etcd: Etcd) -> None:
    """Add the users root and guest, with the password "sesame", and enable authentication."""
    for name in ("root", "guest"):
        call_auth(etcd, "user/add", name=name, password="sesame")
    call_auth(etcd, "role/add", name="root")
    call_auth(etcd, "user/grant", user="root", role="root")
    call_auth(etcd, "enable")


def test_user_and_password(etcd: Etcd, source: Client, target: Client, user: User) -> None:
    source.put(key=b"a", lease=source.lease_grant(TTL=600).ID)
    (user.home / "password").write_text("sesame\n")
    command = "migrate-etcd", url_of(etcd), "--yes"
    from_file = "--etcd-password-file=password"
    assert user.run(*command, "--etcd-user=root", from_file, "--dry-run").code == SUCCESS
    require_passwords(etcd)
    assert user.run(*command).code == DENIED
    assert user.run(*command, "--etcd-user=guest", from_file).code == DENIED
    user.variables["ETCDCTL_PASSWORD"] = "wrong"
    assert user.run(*command, "--etcd-user=root").code == DENIED
    assert keys_of(target) == OLD
    assert user.run(*command, "--etcd-user=root", from_file).code == SUCCESS
    user.variables["ETCDCTL_PASSWORD"] = "sesame"
    assert user.run(*command, "--etcd-user=root").code == SUCCESS
    assert keys_of(target) == [b"a"]


def test_token_is_replaced_when_etcd_forgets_it(
    etcd: Etcd,
    source: Client,
    target: Client,
    migrate_during: Callable[..., Done],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def change_password() -> None:
        token = source.authenticate(name="root", password="sesame").token
        call_auth(etcd, "user/changepw", token, name="root", password="sesame")

    fill(source, 20)
    require_passwords(etcd)
    monkeypatch.setenv("ETCDCTL_PASSWORD", "sesame")
    assert migrate_during(change_password, "--etcd-user=root").code == SUCCESS
    assert len(keys_of(target)) == 20


@pytest.mark.parametrize(
    ("flag", "problem"),
    [
        ("--etcd-user=root:sesame", "--etcd-user takes only a name"),
        ("--etcd-user=root", "--etcd-user requires a password"),
        ("--etcd-password-file=a", "--etcd-password-file requires --etcd-user"),
        ("--etcd-cert=a", "--etcd-cert and --etcd-key must be used together"),
        ("--etcd-ca=a", "cannot read a: No such file or directory"),
        ("--table=", "--table: the name is empty"),
    ],
)
def test_wrong_usage(tmp_path: Path, flag: str, problem: str) -> None:
    done = User(tmp_path, {}).run("migrate-etcd", f"unixs://{tmp_path}/missing", flag)
    assert failure(done) == (WRONG_USAGE, problem)
    assert "sesame" not in done.err


def test_revision_continues_just_above_etcd(etcd: Etcd, source: Client, tmp_path: Path) -> None:
    source.lease_grant(ID=1, TTL=600)
    for _ in range(200):
        last = source.put(key=b"a").header.revision
    with etcd_daemon(tmp_path) as node, etcd_client(node) as client:
        done = User(tmp_path, variables_of(node)).run("migrate-etcd", url_of(etcd))
        assert (done.code, notices(done)) == (SUCCESS, [])
        assert last + 2 < client.range(key=b"a").header.revision < last + 10
        with client.watch() as stream:
            stream.create(key=b"a", start_revision=last + 2)  # after the lease has expired in etcd
            assert (stream.receive().created, stream.receive().canceled) == (True, True)


def test_revision_is_above_the_writes_during_the_copy(
    source: Client, target: Client, migrate_during: Callable[..., Done]
) -> None:
    fill(source, 10)
    goal = min(target.range(key=b"a").header.revision, 5000) + 100
    done = migrate_during(lambda: [source.put(key=b"a") for _ in range(goal)], "--allow-writes")
    assert done.code == SUCCESS
    assert target.range(key=b"a").header.revision > source.range(key=b"a").header.revision


def test_dry_run_lists_everything_that_does_not_fit(
    etcd: Etcd, source: Client, target: Client, user: User
) -> None:
    sizes = {b"a" * 1025: 0, b"b": 33 * limits.MIB, b"c": 1_900_000, b"d" * 2000: 3 * limits.MIB}
    for key, size in sizes.items():
        source.put(key=key, value=bytes(size))
    assert user.run("tables", "set-quota", "etcd", "--max-keys=2").code == SUCCESS
    done = user.run("migrate-etcd", url_of(etcd), "--dry-run")
    user.run("tables", "set-quota", "etcd", "--max-keys=0")
    assert done.code == FAILED
    for text in (
        'a..." has 1,025 bytes',
        '"b" has a value of more than',
        '"c" can only be written again with --etcd.max-request-bytes=1900033',
        'd..." has 2,000 bytes',
        'd..." has a value of 3,145,728 bytes',
        "the copy needs up to 4 keys, but the table's quota is 2",
        "found 4 problems",
    ):
        assert text in done.err


def test_dry_run_counts_bytes_as_the_quota_does(
    etcd: Etcd, source: Client, target: Client, user: User
) -> None:
    for number in range(100):
        source.put(key=b"%03d" % number)
    assert user.run("tables", "set-quota", "etcd", "--max-bytes=1500").code == SUCCESS
    done = user.run("migrate-etcd", url_of(etcd), "--dry-run")
    user.run("tables", "set-quota", "etcd", "--max-bytes=none")
    assert "the copy needs up to 2,400 bytes, but the table's quota is 1,500" in done.err


def test_value_that_the_node_can_write_again_needs_no_warning(
    etcd: Etcd, source: Client, tmp_path: Path
) -> None:
    source.put(key=b"a", value=bytes(1_900_000))
    with etcd_daemon(tmp_path, "--etcd.max-request-bytes=2MiB") as node:
        done = User(tmp_path, variables_of(node)).run("migrate-etcd", url_of(etcd))
        assert (done.code, notices(done)) == (SUCCESS, [])
        with etcd_client(node) as client:
            assert client.put(key=b"a", value=bytes(1_900_000), prev_kv=True).prev_kv.version == 1


@pytest.mark.parametrize("field", [{"value": b"other"}, {"create_revision": 1}])
def test_table_that_differs_from_etcd_is_reported(
    source: Client, target: Client, migrate_during, monkeypatch: pytest.MonkeyPatch, field
) -> None:
    fill(source, 3)
    put = records.put_record
    monkeypatch.setattr(records, "put_record", lambda **one: put(**one | field))
    done = migrate_during(lambda: None)
    assert (done.code, "the table differs from etcd" in done.err) == (FAILED, True)
