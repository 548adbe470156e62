"""The history names its authors, and shows a caller only the keys that it may read."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest

from regatta.pb.regatta_pb2 import PutRequest, PutResponse
from regatta_client import Client, PermissionDenied, Put, Table
from testing.daemon import Certificate, Daemon, unary
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.auth import files

GRANTS = {
    **files.GRANTS,
    "eu": [{"rights": ["read", "write"], "table-prefix": "ord", "key-prefix": "eu/"}],
}
Login = Callable[[str], Client]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    directory = tmp_path_factory.mktemp("history")
    subjects = {name: files.subject(grants, name) for name, grants in GRANTS.items()}
    acl = files.write(directory / "access.yaml", subjects)
    flags = f"--api.access-filename={acl}", "--txn.max-operations=3"
    with Daemon(directory, certificate, *flags) as daemon:
        yield daemon


@pytest.fixture
def login(node: Daemon, certificate: Certificate) -> Iterator[Login]:
    with ExitStack() as stack:
        options = {"ca": certificate.certificate_path, "timeout_s": TIMEOUT_S}
        yield lambda token: stack.enter_context(
            Client(f"localhost:{node.port}", token=token, **options)
        )


def authors(table: Table) -> list[tuple[bytes, str]]:
    return [(change.key, change.author) for change in table.history()][::-1]


def test_every_kind_of_write_has_its_author(login: Login) -> None:
    operator, eu = (login(name).table("ord-authors") for name in ("operator", "eu"))
    first = operator.put("eu/put", "1").revision
    eu.increment("eu/count")
    operator.txn(then=[Put("eu/txn", "1")])
    eu.delete_range(prefix="eu/t")
    operator.put("eu/ttl", "1", ttl_s=0.1)
    wait_until(lambda: "eu/ttl" not in operator)
    eu.rollback(first, prefix="eu/")
    assert [author for author in authors(operator) if author[0]] == [
        (b"eu/put", "operator"),
        (b"eu/count", "eu"),
        (b"eu/txn", "operator"),
        (b"eu/txn", "eu"),
        (b"eu/ttl", "operator"),
        (b"eu/ttl", ""),
        (b"eu/count", "eu"),
    ]


def test_client_cannot_hide_behind_another_author(node: Daemon, login: Login) -> None:
    request = PutRequest(
        table=b"ord-forged", key=b"k", forwarded_for=b"operator", forwarded_by=b"operator"
    )
    with node.channel() as channel:
        put = unary(channel, "regatta.v1.KV", "Put", PutResponse)
        put(request, metadata=[("authorization", "Bearer writer")], timeout=TIMEOUT_S)
    [change] = login("operator").table("ord-forged").history("k")
    assert change.author == "operator via follower writer"


def test_past_needs_permission_to_read_keys(login: Login) -> None:
    operator, eu = (login(name).table("ord-past") for name in ("operator", "eu"))
    operator.put_many({"eu/a": "1", "us/a": "secret"})
    first = operator.revision
    operator.delete_range(everything=True)
    assert eu.get("eu/a", at=first).value == b"1"
    assert {change.key for change in eu.history(prefix="eu/")} <= {b"eu/a", b""}
    assert [difference.key for difference in eu.diff(first, prefix="eu/")] == [b"eu/a"]
    for call in (
        lambda: eu.get("us/a", at=first),
        lambda: list(eu.scan(at=first)),
        lambda: list(eu.history()),
        lambda: list(eu.history("us/a")),
        lambda: list(eu.diff(first)),
        lambda: eu.rollback(first, dry_run=True),
        lambda: login("writer").table("ord-past").rollback(first, dry_run=True),
    ):
        with pytest.raises(PermissionDenied):
            call()


def test_staged_rollback_needs_permission_on_whole_table(login: Login) -> None:
    operator, eu = (login(name).table("ord-staged") for name in ("operator", "eu"))
    for number in range(4):
        operator.put(f"eu/{number}", "1")
    first = operator.revision
    operator.delete_range(prefix="eu/")
    with pytest.raises(PermissionDenied, match="select fewer keys"):
        eu.rollback(first, prefix="eu/")
    assert operator.rollback(first, prefix="eu/").is_staged
    assert len(list(eu.scan(prefix="eu/"))) == 4


def test_status_shows_only_permitted_tables(login: Login) -> None:
    operator = login("operator")
    for name in "orders", "hidden", "hidden and deleted":
        operator.table(name).put("us/a", "1")
    operator.tables.delete("hidden and deleted")
    status = login("reader").history_status()
    assert [(table.name, table.used_bytes) for table in status.tables] == [("orders", 0)]
    assert status.used_bytes == 0
    assert "hidden and deleted" in [table.name for table in operator.history_status().tables]
