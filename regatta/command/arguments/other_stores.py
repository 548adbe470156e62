"""Command lines of other stores that have an exact equivalent here.

A rule matches a whole command line or not at all, so no word is dropped or changes its meaning.
In a pattern, `a|b` is one of two words, `{field}` a word that FIELDS allows, `{field}...` one or
more of them, and a flag is required. Options may be left out, and come in any order; one without
a dash is a keyword after the operands. Without {table} in the pattern, the hint has TABLE.
"""

from collections.abc import Mapping
from typing import NamedTuple

from regatta.command.arguments import notes

ENDPOINT = r"(?:https?://)?[\w.:\[\]-]+:[0-9]+"
POSITIVE = "[1-9][0-9]*"
# What a field matches; a group is the part that is kept. Other fields match any non-empty word.
FIELDS = {
    "table": "[^/*][^*]*",  # neither a directory nor a pattern
    "value": "(?!@|-$).*",  # put would read a file or standard input
    "data": ".*",  # Consul reads these as put does
    "path": "[^/].*",  # Consul removes a leading slash
    "empty": "",
    "count": POSITIVE,
    "seconds": POSITIVE,
    "milliseconds": POSITIVE,
    "negative": f"-({POSITIVE})",
    "integer": f"0|-?{POSITIVE}",
    "revision": f"0|{POSITIVE}",
    "glob": r"([^*?\[\\]+)\*",
    "subject": "[^*>]+",
    "subjects": r"([^*>]+\.)>",
    "endpoints": f"{ENDPOINT}(?:,{ENDPOINT})*",
    "host": r"[\w.-]+",
    "port": POSITIVE,
}
# After a value, these are options of Redis's SET, so they are never taken for a value themselves.
KEYWORDS = ("nx", "xx", "get", "ex", "px", "exat", "pxat", "keepttl")


class Rule(NamedTuple):
    """A command line of another store, and ours that does the same."""

    pattern: str
    result: str  # or a note, if it ends with a period
    options: Mapping[str, str] = {}


class Store(NamedTuple):
    """The command line of a store."""

    name: str
    rules: tuple[Rule, ...]
    options: Mapping[str, str] = {}  # of all rules
    flags_come_first: bool = False  # after the command, a word with a dash is data


TOKEN = "--token=TOKEN"  # a secret is never shown
# Our flags for the connection, which any line may have.
CONNECTION = {
    "--address={address}": "--address={address}",
    "--ca={ca}": "--ca={ca}",
    "--cert={cert}": "--cert={cert}",
    "--key={private_key}": "--key={private_key}",
    "--token-file={token_file}": "--token-file={token_file}",
    "--timeout={timeout}": "--timeout={timeout}",
    "--context={context}": "--context={context}",
    "--token={token}": TOKEN,
    "--insecure": "--insecure",
}

PUT = "put {table} {key} {value}"
SET = {
    "nx": "--if-absent",
    "get": "--show-previous",
    "keepttl": "--keep-ttl",
    "ex={seconds}": "--ttl={seconds}s",
    "px={milliseconds}": "--ttl={milliseconds}ms",
}
REDIS = Store(
    "redis-cli",
    (
        Rule("get {key}", "get {table} {key}"),
        Rule("mget {key}...", "get {table} {key}"),
        Rule("set|put {key} {value}", PUT, SET),
        Rule("setnx {key} {value}", f"{PUT} --if-absent"),
        Rule("setex {key} {seconds} {value}", PUT + " --ttl={seconds}s"),
        Rule("psetex {key} {milliseconds} {value}", PUT + " --ttl={milliseconds}ms"),
        Rule("getset {key} {value}", f"{PUT} --show-previous"),
        Rule("del|unlink {key}", "del {table} {key}"),
        Rule("del|unlink {key} {other}...", notes.SEVERAL_DELETES),
        Rule("incr {key}", "incr {table} {key}"),
        Rule("incrby {key} {integer}", "incr {table} {key} {integer}"),
        Rule("decr {key}", "incr {table} {key} -1"),
        Rule("decrby {key} {count}", "incr {table} {key} -{count}"),
        Rule("decrby {key} {negative}", "incr {table} {key} {negative}"),
        Rule("expire {key} {seconds} gt", "touch {table} {key} --ttl={seconds}s"),
        Rule("pexpire {key} {milliseconds} gt", "touch {table} {key} --ttl={milliseconds}ms"),
        Rule("keys *", "scan {table} --keys"),
        Rule("keys {glob}", "scan {table} --prefix={glob} --keys"),
        Rule("--scan", "scan {table} --keys", {"--pattern={glob}": "--prefix={glob}"}),
        Rule("dbsize", "scan {table} --count"),
        Rule("flushdb", "del {table} --all"),
        # A hash is a table.
        Rule("hget {table} {key}", "get {table} {key}"),
        Rule("hmget {table} {key}...", "get {table} {key}"),
        Rule("hset|hmset {table} {key} {value}", PUT),
        Rule("hsetnx {table} {key} {value}", f"{PUT} --if-absent"),
        Rule("hdel {table} {key}", "del {table} {key}"),
        Rule("hincrby {table} {key} {integer}", "incr {table} {key} {integer}"),
        Rule("hgetall {table}", "scan {table}"),
        Rule("hkeys {table}", "scan {table} --keys"),
        Rule("hlen {table}", "scan {table} --count"),
    ),
    {
        "-h={host}": "",  # with the port, it makes --address
        "-p={port}": "",
        "-n={table}": "",  # a numbered database is a table, too
        "-a={password}": TOKEN,
        "--cacert={ca}": "--ca={ca}",
        "--tls": "",
    },
    flags_come_first=True,
)

READ = {
    "--consistency=s": "--serializable",
    "--consistency=l": "",
    "-w=json": "-o=json",
    "--write-out=json": "-o=json",
}
SCAN = {**READ, "--keys-only": "--keys", "--limit={count}": "--limit={count}"}
ETCD = Store(
    "etcdctl",
    (
        Rule("get {key}", "get {table} {key}", {**READ, "--print-value-only": "-o=raw"}),
        Rule("get {key} {end}", "scan {table} --from={key} --to={end}", SCAN),
        Rule("get {key} {end} --print-value-only", f"{notes.PREFIX} {notes.OUTPUT}"),
        Rule("get {key} --prefix", "scan {table} --prefix={key}", SCAN),
        Rule("get {key} --prefix --count-only", "scan {table} --prefix={key} --count"),
        Rule("get {key} --from-key", "scan {table} --from={key}", SCAN),
        Rule("get {empty} --prefix", "scan {table}", SCAN),
        Rule("get {empty} --from-key", "scan {table}", SCAN),
        Rule("put {key} {value}", PUT, {"--prev-kv": "--show-previous"}),
        Rule("del {key}", "del {table} {key}"),
        Rule("del {key} {end}", "del {table} --from={key} --to={end}"),
        Rule("del {key} --prefix", "del {table} --prefix={key}"),
        Rule("del {key} --from-key", "del {table} --from={key}"),
        Rule("del {empty} --prefix", "del {table} --all"),
        Rule("del {empty} --from-key", "del {table} --all"),
        Rule("watch {key}", "watch {table} {key}"),
        Rule("watch {key} {end}", "watch {table} --from={key} --to={end}"),
        Rule("watch {key} --prefix", "watch {table} --prefix={key}"),
        Rule("watch {empty} --prefix", "watch {table}"),
        Rule("member list", "members list"),
        Rule("endpoint status", "status"),
        Rule("endpoint health --cluster", "status --all"),
    ),
    {
        "--endpoints={endpoints}": "--address={endpoints}",
        "--cacert={ca}": "--ca={ca}",
        "--insecure-skip-tls-verify": "--insecure",
        "--command-timeout={timeout}": "--timeout={timeout}",
        "--user={user}": TOKEN,
        "--password={password}": TOKEN,
    },
)

GET = {"-stale": "--serializable", "-detailed": "-o=json"}
CONSUL = Store(
    "consul kv",
    (
        Rule("get {path}", "get {table} {path}", GET),
        Rule("get {path} -recurse", "scan {table} --prefix={path}", GET),
        Rule("get -recurse", "scan {table}", GET),
        Rule("put {path} {data}", "put {table} {path} {data}"),
        Rule(
            "put {path} {data} -cas -modify-index={revision}",
            "put {table} {path} {data} --if-revision={revision}",
        ),
        Rule("delete {path}", "del {table} {path}"),
        Rule("delete {path} -recurse", "del {table} --prefix={path}"),
    ),
    {
        "-http-addr={endpoints}": "--address={endpoints}",
        "-ca-file={ca}": "--ca={ca}",
        "-client-cert={cert}": "--cert={cert}",
        "-client-key={private_key}": "--key={private_key}",
    },
)

FORCE = {"-f": "--yes", "--force": "--yes"}
NATS = Store(
    "nats kv",
    (
        Rule("get {table} {key}", "get {table} {key}", {"--raw": "-o=raw"}),
        Rule("put {table} {key} {value}", PUT),
        Rule("put {table} {key}", "put {table} {key} -"),
        Rule("create {table} {key} {value}", f"{PUT} --if-absent"),
        Rule("update {table} {key} {value} {revision}", PUT + " --if-revision={revision}"),
        Rule("del|rm {table} {key}", "del {table} {key}", FORCE),
        Rule("del|rm {table}", "tables delete {table}", FORCE),
        Rule("add|new {table}", "tables create {table}"),
        Rule("ls|list", "tables"),
        Rule("ls|list {table}", "scan {table} --keys"),
        Rule("watch {table}", "watch {table} --state"),
        Rule("watch {table} {subject}", "watch {table} {subject} --state"),
        Rule("watch {table} {subjects}", "watch {table} --prefix={subjects} --state"),
    ),
)

# Habits of shells and SQL, and guesses at our own commands. They count if no store has the line.
GENERAL = Store(
    "regatta",
    (
        Rule("ls|list", "tables"),
        Rule("ls|list|show tables", "tables"),
        Rule("ls|list|show members", "members list"),
        Rule("ls|list {table}", "scan {table} --keys"),
        Rule("count {table}", "scan {table} --count"),
        Rule("truncate {table}", "del {table} --all"),
        Rule("create table {table}", "tables create {table}"),
        Rule("drop table {table}", "tables delete {table}"),
        Rule("members", "members list"),
        Rule("get {table} --prefix={key}", "scan {table} --prefix={key}"),
        Rule("scan {table} {glob}", "scan {table} --prefix={glob}"),
        Rule("scan {table} {other}...", notes.PREFIX),
        Rule("put {table} {key} {data} {other}...", notes.PUT),
        Rule("lock {key} {other}...", notes.LOCK),
    ),
)

# The words with which a line names its store.
NAMED: dict[tuple[str, ...], tuple[Store, ...]] = {
    ("redis-cli",): (REDIS,),
    ("valkey-cli",): (REDIS,),
    ("etcdctl",): (ETCD,),
    ("consul", "kv"): (CONSUL,),
    ("nats", "kv"): (NATS,),
    ("kv",): (CONSUL, NATS),
    ("consul",): (),
    ("nats",): (),
}
# NATS is missing: its `rm NAME` deletes a whole table, so it must be named.
UNNAMED = (REDIS, ETCD, CONSUL)
