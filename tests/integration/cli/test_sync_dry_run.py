"""`regatta sync --dry-run` checks what a sync checks, and disturbs nothing."""

from pathlib import Path

import pytest

from regatta.cli.exits import CONDITION_FALSE, FAILED, NOT_FOUND, SUCCESS
from regatta_client import Put, Table
from testing.daemon import Certificate, Daemon, free_port
from tests.integration.auth import files as acl_files
from tests.integration.cli.syncing import fill, texts
from tests.integration.cli.user import User, variables_of
from tests.integration.cli.watching import client_of

pytestmark = pytest.mark.long

SMALL, LARGE = {"a": "1"}, dict.fromkeys("abc", "x" * (2 << 20))


@pytest.mark.parametrize("unit", ["keys", "bytes"])
def test_quota_is_checked_exactly(node: Daemon, user: User, users: Table, unit: str) -> None:
    name = users.name.decode()
    command = (
        "sync",
        name,
        fill(user.home / "files", {"a": "1" * 300, "b": "", "c": "3"}),
        "--delete",
    )
    user.run(*command)
    with client_of(node) as client:
        needed = getattr(client.tables.quotas(name)[0], f"used_{unit}")
        users.delete("b")
        users.delete("c")
        users.put("a", "1", ttl_s=600)
        users.put("old", "1")
        for limit, code in (needed - 1, FAILED), (needed, SUCCESS):
            client.tables.set_quota(name, **{f"max_{unit}": limit})
            for done in user.run(*command, "--dry-run"), user.run(*command):
                assert (done.code, "exceed its quota" in done.err) == (code, code == FAILED)


@pytest.mark.parametrize("files", [SMALL, LARGE])
def test_nothing_is_logged(node: Daemon, user: User, users: Table, files: dict[str, str]) -> None:
    flags = fill(user.home / "files", files), "--dry-run", "--keys"
    with client_of(node) as client, users.stage() as staging:
        staging.write([Put("published", "1")])
        before = client.status().tables[users.name.decode()].applied_index
        for name in users.name.decode(), "missing":
            done = user.run("sync", name, *flags)
            assert (done.code, "warning" in done.err) == (SUCCESS, False)
        tables = client.status().tables
        assert (tables[users.name.decode()].applied_index, "missing" in tables) == (before, False)
        staging.commit()
    assert texts(users) == {"published": "1"}


def test_table_must_be_writable(tmp_path: Path, certificate: Certificate) -> None:
    kafka = f"--kafka.brokers=127.0.0.1:{free_port()}", "--kafka.topics=fed"
    with Daemon(tmp_path, certificate, *kafka, "--tables.auto-create=false") as node:
        user = User(tmp_path, variables_of(node))
        for files in SMALL, LARGE:
            fill(tmp_path / "files", files)
            for name, code in ("fed", FAILED), ("missing", NOT_FOUND):
                real = user.run("sync", name, "files", "--keys")
                dry = user.run("sync", name, "files", "--keys", "--dry-run")
                assert (dry.code, real.code) == (code, code)
                assert dry.err.endswith(real.err)


def test_new_table_must_be_within_the_limits(tmp_path: Path, certificate: Certificate) -> None:
    with Daemon(tmp_path, certificate, "--tables.max=1") as node:
        user = User(tmp_path, variables_of(node))
        user.run("put", "only", "key", "1")
        for files in SMALL, LARGE:
            fill(tmp_path / "files", files)
            assert user.run("sync", "only", "files", "--keys", "--dry-run").code == SUCCESS
            for name in "second", "in/valid":
                real = user.run("sync", name, "files", "--keys")
                dry = user.run("sync", name, "files", "--keys", "--dry-run")
                assert dry.code == real.code != SUCCESS
                assert dry.err.endswith(real.err)


def test_missing_permission_is_a_warning(tmp_path: Path, certificate: Certificate) -> None:
    grant = {"table": "t", "key-prefix": "p/"}
    grants = {
        "operator": acl_files.GRANTS["operator"],
        "reader": [grant | {"rights": "read"}],
        "writer": [grant | {"rights": ["read", "write"]}],
    }
    subjects = {name: acl_files.subject(grant, name) for name, grant in grants.items()}
    acl = acl_files.write(tmp_path / "access.yaml", subjects)
    with Daemon(tmp_path, certificate, f"--api.access-filename={acl}") as node:
        user = User(tmp_path, variables_of(node) | {"REGATTA_CLIENT_TOKEN": "operator"})
        command = "sync", "t", fill(tmp_path / "files", SMALL), "--prefix=p/", "--dry-run", "--keys"

        def dry_run(*flags: str) -> tuple[int, bool]:
            done = user.run(*command, *flags)
            return done.code, "no write permission" in done.err

        user.run("put", "t", "other", "1")
        assert dry_run("--token=reader") == (SUCCESS, True)
        assert dry_run("--token=reader", "--exit-code") == (CONDITION_FALSE, True)
        assert dry_run("--token=writer") == (SUCCESS, False)
        fill(tmp_path / "files", LARGE)
        assert dry_run("--token=writer") == (SUCCESS, True)
        user.run("tables", "set-quota", "t", "--max-keys=3")
        assert "only the compared keys were counted" in user.run(*command, "--token=writer").err
        user.run("tables", "set-quota", "t", "--max-keys=2")
        assert dry_run("--token=writer")[0] == FAILED
