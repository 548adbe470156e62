"""The hints for lines that are misspelt or written for another store; see also test_hints.py."""

import re
import shlex

import pytest
from hypothesis import given, strategies as some

from regatta.cli import main
from regatta.cli.arguments import other_stores
from regatta.cli.arguments.advice import COMMAND_NOTES, FALSE_FRIENDS, FLAG_NOTES
from regatta.cli.arguments.correction import SYNONYMS, command_meant
from regatta.cli.arguments.spelling import flag_meant
from regatta.cli.arguments.suggestion import suggested
from regatta.cli.exits import WRONG_USAGE
from regatta.cli.registry import COMMANDS, module_of
from regatta.config import FLAGS


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("put foo bar", "put foo bar VALUE` or `regatta put TABLE foo bar"),
        ("del", "del TABLE KEY"),
        ("del --prefix foo", "del TABLE --prefix=foo"),
        ("gte users 'a b'", "get users 'a b'"),
        ("Tables", "tables"),
        ("--address a:1 get users ada", "get users ada --address=a:1"),
        ("scan users --limit5", "scan users --limit=5"),
        ("scan users --form=a -ojson", "scan users --start=a -o json"),
        ("del users \N{EM DASH}prefix eu/ --yes", "del users --prefix=eu/ --yes"),
        ("watch users --form=a -- echo 'a b'", "watch users --start=a -- echo 'a b'"),
        ("lock -ttl=5s job -- make -j", "lock job --ttl=5s -- make -j"),
        ("members add 4 kv4:5012 --learnr", "members add 4 kv4:5012 --learner"),
        ("get users ada --tokn secret", "get users ada --token=TOKEN"),
        ("set users 7 ada --ttl 1m", "put users 7 ada --ttl=1m"),
        ("mget a b --address a:1", "get TABLE a b --address=a:1"),
        ("rm users ada", "del users ada"),
        ("tables rm users", "tables delete users"),
        ("context ls", "context list"),
        ("help set", "put --help"),
        ("etcdctl get a --prefix --rev=3", "scan TABLE --prefix=a --at=3"),
        ("etcdctl watch a --prev-kv", "watch TABLE a --previous"),
        ("etcdctl compaction 5", "compact TABLE --before=5"),
        ("kv history t a", "history t a"),
        ("undelete t", "tables undelete t"),
        ("rolback t --to '5m ago'", "rollback t '--to=5m ago'"),
        # Connection flags.
        ("--endpoints=a:1,b:1 get foo", "get TABLE foo --address=a:1,b:1"),
        ("-h kv1 -p 6379 -a secret get ada", "get TABLE ada --token=TOKEN --address=kv1:6379"),
        ("etcdctl --user me --password secret get a", "get TABLE a --token=TOKEN"),
        (
            "kv get -http-addr=a:1 -ca-file=ca -token=x a",
            "get TABLE a --address=a:1 --ca=ca --token=TOKEN",
        ),
        ("setnx a 1 --key=k --cert=c", "put TABLE a 1 --if-absent --key=k --cert=c"),
        ("-n 2 get ada", "get 2 ada"),
        ("kv put a b", "put TABLE a b`. For nats kv, write `regatta put a b -"),
    ],
)
def test_suggested_line_preserves_typed_arguments(typed: str, meant: str) -> None:
    assert f"`regatta {meant}`" in suggested(shlex.split(typed))


@pytest.mark.parametrize(
    ("typed", "said"),
    [
        # Redis
        *((f"{command} a 60", "never shortens") for command in ("expire", "pexpire", "EXPIREAT")),
        ("expire t a 3600", "never shortens"),
        ("expire a 60 NX", "never shortens"),
        ("TOUCH a", "never shortens"),
        *((f"set a 1 {rest}", "--if-absent") for rest in ("XX", "EX", "EXAT 5", "NX NX", "EX 0")),
        ("set a 1 EX 5 KEEPTTL", "--ttl"),
        ("set a 1 EX 5 PX 5", "--ttl"),
        ("set t a 1 xx", "--if-value"),
        ("set a @file", "one value"),
        ("set a -", "one value"),
        ("setex t a 1", "--ttl"),
        ("append a 1", "whole"),
        ("decr n 5", "may be negative"),
        ("incrbyfloat n 1.5", "an integer"),
        ("unlink a b", "one at a time"),
        ("DEL a b", "one at a time"),
        ("hset h a 1 b 2", "txn"),
        ("keys 'a*b'", "--prefix"),
        ("keys 'a?*'", "--prefix"),
        ("SCAN 0", "--prefix"),
        ("hscan h 0", "--prefix"),
        ("flushall", "one table"),
        ("exists a", "code 3"),
        ("subscribe news", "no channels"),
        ("rename a b", "renamed"),
        ("-h kv1 ping", "status"),
        # etcd
        ("get a b -w json", "-o"),
        ("get a b --print-value-only", "-o"),
        ("del a b --endpoints=a:1", "--address"),
        ("get t a --rev=3", "--at"),
        ("etcdctl get a --rev=0", "--at"),
        ("etcdctl watch a --rev=3", "--since"),
        ("etcdctl get a --prefix --order=DESCEND", "ascending"),
        ("etcdctl put a 1 --lease=7", "no leases"),
        ("etcdctl put a @file", "no known equivalent"),
        ("etcdctl del a --prev-kv", "history shows"),
        ("etcdctl watch a -- echo", "--exec"),
        ("etcdctl lock job make", "after --"),
        ("ls /directory", "--prefix"),
        ("compaction 5 --physical", "--before"),
        ("defrag", "automatically"),
        ("snapshot save file", "--dir"),
        # Consul
        ("lock -timeout=5s job -- true", "--max-wait"),
        ("kv put -acquire -session=abc a 1", "lock"),
        ("kv delete -cas -modify-index=3 a", "txn"),
        ("put t a 1 -cas", "--if-revision"),
        ("consul kv get -keys a/", "--keys"),
        ("consul kv get /a", "no known equivalent"),
        ("consul kv put -flags=1 a 1", "no known equivalent"),
        ("consul watch -type=key -key=a reload", "--exec"),
        ("watch -key=a", "--exec"),
        ("watch t -stale", "--serializable"),
        # NATS
        ("kv watch t 'a.*.b'", "--prefix"),
        ("kv add t --ttl=1h", "tables create"),
        ("kv purge t a", "compact"),
        ("kv revert t a 3", "rollback --to"),
        # Words that only resemble Regatta's names.
        ("unlock job", "released"),
        ("tables rename a b", "--help"),
        ("members demote 1", "--help"),
        ("locks", "regatta help"),
        ("backups", "regatta help"),
        ("look a", "regatta help"),
        ("patch t", "regatta help"),
        ("get t a --keys", "scan"),
        ("get t a --max=5", "--limit"),
        ("put t a 1 --if-present", "--help"),
        ("put t a 1 --time=5", "--help"),
        ("put t a two words", "quoted"),
        ("recover --force", "--yes"),
        # Text that cannot be quoted safely.
        ("set a '`id`'", "one value"),
        ("set a 'x\ny'", "one value"),
        ("set a 'x\\'", "one value"),
    ],
)
def test_no_line_is_suggested_without_exact_equivalent(
    typed: str, said: str, capfd: pytest.CaptureFixture[str]
) -> None:
    assert main.main(shlex.split(typed)) == WRONG_USAGE
    _, hint = capfd.readouterr().err.splitlines()
    assert said in hint
    assert "Did you mean" not in hint
    assert all(
        line.endswith("help")
        for line in re.findall("`(regatta [^`]*)`", hint.replace("`regatta [flags]`", ""))
    )


@pytest.mark.parametrize(
    "typed", ["", "now", "-p 80", "--dev-mode false", "--log-levl info", "--data-dir backup"]
)
def test_node_flag_errors_get_no_command_hint(typed: str) -> None:
    assert suggested(typed.split()) == ""


def test_names_from_other_stores_are_not_treated_as_typos() -> None:
    for word in COMMAND_NOTES.keys() - SYNONYMS.keys():
        assert command_meant(word) in (word, None)
    for parser in (module_of(name).parser() for name in COMMANDS):
        for name in FLAG_NOTES:
            assert flag_meant(f"-{name}", parser) in (f"--{name}", None)


def test_notes_name_only_flags_that_exist() -> None:
    known = {flag for name in COMMANDS for flag in module_of(name).parser().flags}
    known |= {f"--{name}" for name in FLAGS.by_name}
    for note in (*COMMAND_NOTES.values(), *FLAG_NOTES.values(), *FALSE_FRIENDS.values()):
        assert set(re.findall(r"--[a-z][a-z.-]*[a-z]", note)) <= known


STORES = (*other_stores.UNNAMED, other_stores.NATS, other_stores.GENERAL)
WORDS = sorted(
    {
        *COMMANDS,
        *(word for name in other_stores.NAMED for word in name),
        *(
            word
            for store in STORES
            for rule in store.rules
            for word in re.split("[ |]", rule.pattern)
        ),
        *(f"-{flag}" for flag in FLAG_NOTES),
        *("", "-", "--", "a", "eu/*", "1", "a b", "--prefix=", "--help", "--limit=x", "\udcff"),
    }
)


@given(some.lists(some.sampled_from(WORDS) | some.text(max_size=3), max_size=6))
def test_arbitrary_arguments_never_crash_suggestion(typed: list[str]) -> None:
    assert suggested(typed)[-1:] in ("", ".", "?")
