"""The example and the recipe of docs/sync.md work, with git and with a grant on one prefix."""

import re
from hashlib import sha256
from pathlib import Path

import pytest
import yaml

from regatta.cli.exits import CONDITION_FALSE, DENIED, FAILED, SUCCESS
from testing.daemon import Certificate, Daemon
from tests.integration.auth import files as acl_files
from tests.integration.cli.syncing import fill
from tests.integration.cli.user import ROOT, Done, User, variables_of

pytestmark = pytest.mark.long

PAGE = (ROOT / "docs/sync.md").read_text()
GIT = {
    f"GIT_{role}_{name}": value
    for role in ("AUTHOR", "COMMITTER")
    for name, value in (("NAME", "test"), ("EMAIL", "test@example.com"))
}


def blocks(language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)


def test_example_prints_output_shown(user: User) -> None:
    (commands,), (out, err) = blocks("sh"), blocks("text")
    done = user.shell(f"set -e\n{commands}")
    assert (done.code, done.out.decode()) == (SUCCESS, out)
    assert re.sub(r"\d+", "N", done.err.replace(f" {user.connection_flags}", "")).endswith(
        re.sub(r"\d+", "N", err)
    )


def test_recipe_publishes_the_newest_commit(tmp_path: Path, certificate: Certificate) -> None:
    script, publish = blocks("bash")
    preview, detect_drift = re.findall(r"`(sh ci/config\.sh .*)`", PAGE)
    subjects = yaml.safe_load(blocks("yaml")[0])
    subjects["shop-ci"]["token-sha256"] = sha256(b"ci").hexdigest()
    subjects["operator"] = acl_files.subject(acl_files.GRANTS["operator"], "operator")
    reading = [subjects["shop-ci"]["grants"][0] | {"rights": "read"}]
    subjects["checks"] = acl_files.subject(reading, "checks")
    acl = acl_files.write(tmp_path / "access.yaml", subjects)
    with Daemon(tmp_path, certificate, f"--api.access-filename={acl}") as node:
        user = User(tmp_path, variables_of(node) | GIT | {"REGATTA_CLIENT_TOKEN": "operator"})

        def shell(commands: str) -> str:
            done = user.shell(f"set -e\n{commands}")
            assert done.code == SUCCESS, done.err
            return done.out.decode()

        def commit(files: dict[str, str], before: str = ":") -> None:
            fill(tmp_path / "origin", files)
            shell(f"cd origin; {before}; git add -A; git commit -qm change")

        def job(commands: str, token: str = "ci", at: str = "main") -> Done:
            shell(f"rm -rf job; git clone -q origin job; git -C job checkout -q --detach {at}")
            return user.shell(f"set -e; cd job; export REGATTA_CLIENT_TOKEN={token}\n{commands}")

        shell("git init -q -b main origin")
        files = {
            "config/a": "1",
            "config/db/b": "2",
            "config/README.md": "",
            "ci/config.sh": script,
        }
        commit(files)
        assert job(preview, "checks")[:2] == (SUCCESS, b"created\tshop/a\ncreated\tshop/db/b\n")
        assert job(publish, "checks").code == DENIED
        assert job(publish).code == SUCCESS
        assert shell("regatta scan config") == "shop/a\t1\nshop/db/b\t2\n"

        shell("regatta put config shopping x")
        commit({"config/a": "3"}, "git mv config/db/b config/c")
        done, published = job(publish), "shop/a\t3\nshop/c\t2\nshopping\tx\n"
        assert shell("regatta scan config") == published
        assert job(publish, at="main~").code == SUCCESS
        assert job(detect_drift, "checks")[:2] == (SUCCESS, b"")

        assert job(done.err.rpartition("to undo: ")[2].strip() + " --yes").code == SUCCESS
        assert job(detect_drift, "checks").code == CONDITION_FALSE
        assert job(publish).code == SUCCESS

        commit({f"config/large{number}": "x" * (2 << 20) for number in range(2)})
        done = job(publish)
        assert (done.code, "permission on the whole table" in done.err) == (DENIED, True)

        commit({}, "git rm -q config/a config/c config/large*")
        assert job(preview, "checks").code == job(publish).code == FAILED
        assert shell("regatta scan config") == published
