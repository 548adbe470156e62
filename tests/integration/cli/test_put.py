"""`regatta put`: conditions, and values from files and standard input."""

import shlex

import pytest

from regatta.cli.exits import CONDITION_FALSE, SUCCESS, WRONG_USAGE
from regatta_client import Table
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_conditional_put(user: User, table: str) -> None:
    def put(*arguments: str) -> tuple[int, str]:
        done = user.run("put", table, *arguments)
        return done.code, done.out.decode()

    assert put("a", "2", "--if-absent") == (CONDITION_FALSE, "")
    assert put("a", "2", "--if-absent", "--show-previous") == (CONDITION_FALSE, "1")
    assert put("c", "4", "--if-absent", "--show-previous") == (SUCCESS, "")
    assert put("c", "5", "--if-value=3", "--show-previous") == (CONDITION_FALSE, "4")
    assert put("c", "5", "--if-value=4", "--show-previous") == (SUCCESS, "4")
    assert put("none", "5", "--if-value=4") == (CONDITION_FALSE, "")
    assert put("c", "6", "--show-previous") == (SUCCESS, "5")
    assert user.run("get", table, "a", "c").out == b"a\t1\nc\t6\n"


def test_terminal_is_read_only_on_request(user: User, table: str) -> None:
    code, seen = user.see("put", table, "key")
    assert (code, seen.splitlines()[0]) == (WRONG_USAGE, "regatta: missing value")
    assert user.see("put", table, "key", "-", typed="typed\n\x04")[0] == SUCCESS
    assert user.run("get", table, "key").out == b"typed\n"


@pytest.mark.parametrize(
    "script",
    [
        "echo x | regatta put $t k",
        "regatta put $t k <value",
        "regatta put $t k <<<x",
        "echo x | timeout 60 regatta put $t k",
        "echo x | sh put.sh $t",
        "read v <value; echo x | { regatta put $t k; true; }",
        "cat value | while read v; do echo $v | regatta put $t k; done",
    ],
    ids=["pipe", "file", "string", "wrapper", "script", "group", "loop"],
)
def test_omitted_value_is_read_from_pipe_or_file(user: User, users: Table, script: str) -> None:
    (user.home / "value").write_text("x\n")
    (user.home / "put.sh").write_text('regatta put "$1" k\ntrue\n')
    done = user.shell(f"set -f; t={users.name.decode()}; {script}")
    assert (done, users["k"]) == ((SUCCESS, b"", ""), b"x\n")


@pytest.mark.parametrize(
    "script",
    [
        "while read k v; do regatta put $t $k $v; echo $?; done <rows",
        "cat rows | while read k v; do regatta put $t $k $v; echo $?; done",
        "while read k v; do timeout 60 regatta put $t $k $v; echo $?; done < <(cat rows)",
        "cat rows | sh loop.sh",
        "cat rows | . ./loop.sh",
    ],
    ids=["file", "pipe", "substitution", "script", "sourced"],
)
def test_row_without_value_does_not_consume_later_rows(
    user: User, users: Table, script: str
) -> None:
    (user.home / "rows").write_text("d\ne 5\nf\n")
    (user.home / "loop.sh").write_text("while read k v; do regatta put $t $k $v; echo $?; done")
    done = user.shell(f"set -f; export t={users.name.decode()}; {script}")
    assert done.out == b"2\n0\n2\n"
    assert "- to read standard input" in done.err
    assert dict(users.items()) == {b"e": b"5"}


SCRIPTS = {
    "document-in-a-loop": "while read k; do regatta put $t $k <<E\nx\nE\ndone <keys",
    "document-in-a-pipeline": "cat keys | while read k; do regatta put $t $k <<E\n$x\nE\ndone",
    "document-in-a-document": "while read k; do regatta put $t $k <<A\n$x\nA\ndone <<B\nk\nB",
    "document-of-a-function": "f() { regatta put $t $1; }; while read k; do f $k <<-'E'\n\tx\n\tE\n"
    "done <keys",
    "document-beside-a-loop": "while read k v; do regatta put $t $k $v; done </dev/null\n"
    "regatta put $t k <<E\nx$none\nE",
    "document-and-comment": "# read the docs\nregatta put $t k <<E\n$x\nE",
    "comment": "# don't read; read the docs\nregatta put $t k # while read x",
    "text": ": 'read it' read \"a; read\" $((1<<2)) <<E\nread this\nE\nregatta put $t k",
    "read-from-a-file": "IFS= read -r k <keys; regatta put $t $k",
}


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("name", SCRIPTS)
def test_input_that_script_has_not_read_is_used_as_value(
    user: User, users: Table, shell: str, name: str
) -> None:
    (user.home / "keys").write_text("k\n")
    (user.home / "script").write_text(SCRIPTS[name] + "\ntrue\n")
    piped = "other" if name.startswith("document") else "x"
    done = user.shell(f"echo {piped} | t={users.name.decode()} x=x {shell} script")
    assert (done, users["k"]) == ((SUCCESS, b"", ""), b"x\n")


LOOP = "while IFS=' ' read -r k v; do regatta put $t $k $v; echo $?; done"
UNUSED = "false && regatta put $t k <<E\n$v\nE\n"
LOOPS = {
    "file": f"{LOOP} <rows",
    "pipe": f"cat rows | {LOOP}",
    "inherited": f'# it\'s a loop\necho $# "$(echo "it\'s")" >/dev/null; {LOOP} # that\'s all',
    "document": f"{LOOP} <<E\nd\ne 5\nf\nE",
    "document-of-a-function": f"f() {{ {LOOP}; }}; f <<E\nd\n$(tail -n 2 rows)\nE",
    "pipe-beside-a-document": f"{UNUSED}cat rows | {LOOP}",
    "document-beside-a-document": f"{UNUSED}{LOOP} <<E\n$(cat rows)\nE",
    "another-script": f"{UNUSED}while read k v; do sh one $k $v; echo $?; done",
    "eval": f"eval {shlex.quote(LOOP)}",
}


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("name", LOOPS)
def test_put_does_not_consume_input_of_script_loop(
    user: User, users: Table, shell: str, name: str
) -> None:
    (user.home / "rows").write_text("d\ne 5\nf\n")
    (user.home / "one").write_text('regatta put $t "$@"; exit $?\n')
    (user.home / "script").write_text(LOOPS[name] + "\n")
    done = user.shell(f"cat rows | t={users.name.decode()} {shell} script")
    assert (done.out, dict(users.items())) == (b"2\n0\n2\n", {b"e": b"5"})


def test_omitted_value_is_not_read_from_dev_null(user: User, table: str) -> None:
    assert user.shell(f"regatta put {table} a </dev/null").code == WRONG_USAGE
    assert user.run("get", table, "a").out == b"1"


@pytest.mark.parametrize(
    ("value", "leftover"),
    [
        ("1\r", "a carriage return (a Windows line ending)"),
        ("\ufeff1", "a byte-order mark"),
        ("\u201chello\u201d", "typographic quotes"),
        ("'it\u2019s'", ""),
    ],
)
def test_stray_characters_around_value_are_stored_with_warning(
    user: User, table: str, value: str, leftover: str
) -> None:
    said = f"regatta: the value is stored with {leftover}\n" if leftover else ""
    assert user.run("put", table, "key", value) == (SUCCESS, b"", said)
    assert user.run("get", table, "key").out == value.encode()
    assert user.run("put", table, "key", "-", typed=value.encode()).err == ""
