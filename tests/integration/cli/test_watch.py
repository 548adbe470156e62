"""`regatta watch`: filtering, output formats, reconnection and exit."""

import json
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cli.exits import FAILED, INTERRUPTED, NOT_FOUND, SUCCESS, WRONG_USAGE
from regatta_client import Delete, Put, Table
from testing.daemon import Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.cli.user import User, failure, variables_of
from tests.integration.cli.watching import client_of, watching

pytestmark = pytest.mark.long

KEY_WITH_RANGE = "a key cannot be combined with --prefix, --start or --end"


def test_each_change_is_printed_immediately(user: User, users: Table) -> None:
    with watching(user, users) as watch:
        users["ada"] = "1\t2\\\n3"
        assert watch.lines(1) == [r"put	ada	1\t2\\\n3"]
        users.delete("ada")
        assert watch.lines(1) == ["delete	ada"]
        assert watch.end() == (INTERRUPTED, b"", b"")


def test_large_range_delete_is_one_line(user: User, users: Table) -> None:
    users.update({f"a{number}": "" for number in range(limits.deleted_keys_max + 1)})
    with watching(user, users) as watch:
        users.delete_range(prefix="a")
        assert watch.lines(1) == ["delete-range	a	b"]


def test_only_selected_keys_are_printed(user: User, users: Table) -> None:
    with (
        watching(user, users, "a") as one,
        watching(user, users, "--prefix=a", "--keys") as some,
        watching(user, users, "--from=ab", "--to=b") as others,
    ):
        users.update({"a": "1", "ab": "2", "b": "3"})
        users["a"], users["ab"] = "4", "5"
        assert one.lines(2) == ["put	a	1", "put	a	4"]
        assert some.lines(4) == ["put	a", "put	ab"] * 2
        assert others.lines(2) == ["put	ab	2", "put	ab	5"]


def test_json_output_has_all_fields(user: User, users: Table) -> None:
    users.update({"a": "1", "b": "2"})
    with watching(user, users, "--state", "-o", "json") as watch:
        state = [json.loads(line) for line in watch.lines(4)]
        assert [one["event"] for one in state] == ["state-begin", "put", "put", "state-end"]
        done = users.txn(then=[Put("a", "3"), Put(b"\0\xff", b"\xff"), Delete("b")])
        changes = [json.loads(line) for line in watch.lines(3)]
    begin, end = state[-1]["position"], changes[-1].pop("position")
    assert end.startswith(f"{done.revision}-")
    # The revision is incomplete before its last change.
    assert [change.pop("position") for change in changes[:-1]] == [begin, begin]
    assert [other.pop("revision") for other in changes] == [done.revision] * 3
    assert changes == [
        {"event": "put", "key": "a", "value": "3", "create_revision": done.revision - 1},
        {
            "event": "put",
            "key_base64": "AP8=",
            "value_base64": "/w==",
            "create_revision": done.revision,
        },
        {"event": "delete", "key": "b"},
    ]


def test_watch_resumes_from_revision_or_position(user: User, users: Table) -> None:
    first = users.put("a", "1").revision
    users["a"] = "2"
    with watching(user, users, f"--since={first}", "-o", "json") as watch:
        begin, change = (json.loads(line) for line in watch.lines(2))
        assert change["value"] == "2"
    users["a"] = "3"
    with watching(user, users, f"--since={change['position']}") as watch:
        assert watch.lines(1) == ["put	a	3"]
    assert begin["event"] == "progress"


def test_watch_resumes_after_node_restart(tmp_path: Path, certificate: Certificate) -> None:
    with Daemon(tmp_path, certificate) as node, client_of(node) as client:
        user = User(tmp_path, variables_of(node))
        users = client.table("users")
        users["a"] = "0"
        with watching(user, users) as watch:
            users["a"] = "1"
            node.kill_9()
            assert watch.said().endswith("; retrying")
            node.start()
            users["a"] = "2"
            assert watch.lines(2) == ["put	a	1", "put	a	2"]
            while (said := watch.said()).endswith("; retrying"):
                pass  # there may be several reasons
            assert said.startswith("watching users, with all changes after revision ")


def test_closed_pipe_ends_watch_without_waiting_for_change(user: User, users: Table) -> None:
    with watching(user, users) as watch:
        watch.out.close()
        assert watch.process.wait(TIMEOUT_S) == SUCCESS
        assert watch.said() == ""


def test_lost_history_is_error_with_remedy(user: User, users: Table) -> None:
    revision = users.put("a", "1").revision
    wrong = f"{revision}-{'0' * 32}"
    done = user.run("watch", users.name.decode(), f"--since={wrong}")
    assert failure(done) == (FAILED, "the table was restored or reset")
    assert done.err.splitlines()[1] == "Read it again, with --state or without --since."
    with watching(user, users, f"--since={wrong}", "--state") as watch:
        assert watch.lines(2) == [r"delete-range	\x00	\x00", "put	a	1"]


def test_replaced_state_is_deleted_in_every_output_format(user: User, users: Table) -> None:
    flags = f"--since={users.put('a', '1').revision}-{'0' * 32}", "--state"
    with (
        watching(user, users, *flags, "--prefix=a", "--keys") as text,
        watching(user, users, *flags, "--from=b", "-o", "json") as objects,
        watching(user, users, "b", *flags, "--exec", "printenv REGATTA_EVENT REGATTA_KEY") as runs,
    ):
        assert text.lines(2) == ["delete-range	a	b", "put	a"]
        assert [json.loads(line) for line in objects.lines(2)] == [
            {"event": "state-begin"},
            {"event": "delete-range", "key": "b", "range_end": "\0", "revision": 0},
        ]
        assert runs.lines(2) == ["delete", "b"]


@pytest.mark.parametrize(
    ("words", "code", "problem"),
    [
        (["nowhere"], NOT_FOUND, "table not found: nowhere"),
        (["users", "a", "--prefix=a"], WRONG_USAGE, KEY_WITH_RANGE),
        (["users", "a", "--prefix="], WRONG_USAGE, KEY_WITH_RANGE),
        (["users", ""], WRONG_USAGE, "the key is empty"),
        (["users", " ", "--in=hex"], WRONG_USAGE, "the key is empty"),
        (["users", "--since=0"], WRONG_USAGE, "argument --since: '0' is not a revision"),
        (["users", "--exec="], WRONG_USAGE, "--exec is empty"),
        (["users", "--"], WRONG_USAGE, "missing command after --"),
        (["users", "--", "-key"], WRONG_USAGE, "command not found: -key"),
    ],
)
def test_invalid_arguments_are_explained(
    user: User, words: list[str], code: int, problem: str
) -> None:
    found, text = failure(user.run("watch", *words))
    assert (found, text[: len(problem)]) == (code, problem)
