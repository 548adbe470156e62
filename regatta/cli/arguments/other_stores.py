"""Command lines of other stores that have an exact equivalent in Regatta.

A rule matches a whole command line or not at all, so no word is dropped or changes its meaning.
In a pattern, `a|b` matches either word, `{field}` a word that FIELDS allows, and `{field}...` one
or more such words; flags in a pattern are required. Options are optional and may come in any order;
an option without a dash is a keyword after the operands. If the pattern has no {table}, the hint
shows the placeholder TABLE.
"""

from collections.abc import Mapping
from typing import NamedTuple

from regatta.cli.arguments import advice

ENDPOINT = r"(?:https?://)?[\w.:\[\]-]+:[0-9]+"
POSITIVE = "[1-9][0-9]*"
# The regex for each field; a group selects the part to keep. Other fields match any non-empty word.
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
    "past": POSITIVE,  # a revision; etcd takes 0 for the newest
    "glob": r"([^*?\[\\]+)\*",
    "subject": "[^*>]+",
    "subjects": r"([^*>]+\.)>",
    "endpoints": f"{ENDPOINT}(?:,{ENDPOINT})*",
    "host": r"[\w.-]+",
    "port": POSITIVE,
}
# These words are options of Redis's SET, so they are never treated as a value.
KEYWORDS = ("nx", "xx", "get", "ex", "px", "exat", "pxat", "keepttl")


class Equivalent(NamedTuple):
    """A command line of another store, and the equivalent Regatta command line."""

    pattern: str
    result: str  # or a note, if it ends with a period
    options: Mapping[str, str] = {}


class Store(NamedTuple):
    """The command-line syntax of a store."""

    name: str
    rules: tuple[Equivalent, ...]
    options: Mapping[str, str] = {}  # shared by all rules
    flags_come_first: bool = False  # after the command, a word with a dash is data


TOKEN = "--token=TOKEN"  # a secret is never shown
# Regatta's connection flags, which are allowed on any command line.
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
    "get": "--previous",
    "keepttl": "--keep-ttl",
    "ex={seconds}": "--ttl={seconds}s",
    "px={milliseconds}": "--ttl={milliseconds}ms",
}
REDIS = Store(
    "redis-cli",
    (
        Equivalent("get {key}", "get {table} {key}"),
        Equivalent("mget {key}...", "get {table} {key}"),
        Equivalent("set|put {key} {value}", PUT, SET),
        Equivalent("setnx {key} {value}", f"{PUT} --if-absent"),
        Equivalent("setex {key} {seconds} {value}", PUT + " --ttl={seconds}s"),
        Equivalent("psetex {key} {milliseconds} {value}", PUT + " --ttl={milliseconds}ms"),
        Equivalent("getset {key} {value}", f"{PUT} --previous"),
        Equivalent("del|unlink {key}", "del {table} {key}"),
        Equivalent("del|unlink {key} {other}...", advice.SEVERAL_DELETES),
        Equivalent("incr {key}", "incr {table} {key}"),
        Equivalent("incrby {key} {integer}", "incr {table} {key} {integer}"),
        Equivalent("decr {key}", "incr {table} {key} -1"),
        Equivalent("decrby {key} {count}", "incr {table} {key} -{count}"),
        Equivalent("decrby {key} {negative}", "incr {table} {key} {negative}"),
        Equivalent("expire {key} {seconds} gt", "touch {table} {key} --ttl={seconds}s"),
        Equivalent("pexpire {key} {milliseconds} gt", "touch {table} {key} --ttl={milliseconds}ms"),
        Equivalent("keys *", "scan {table} --keys"),
        Equivalent("keys {glob}", "scan {table} --prefix={glob} --keys"),
        Equivalent("--scan", "scan {table} --keys", {"--pattern={glob}": "--prefix={glob}"}),
        Equivalent("dbsize", "scan {table} --count"),
        Equivalent("flushdb", "del {table} --all"),
        # A hash is a table.
        Equivalent("hget {table} {key}", "get {table} {key}"),
        Equivalent("hmget {table} {key}...", "get {table} {key}"),
        Equivalent("hset|hmset {table} {key} {value}", PUT),
        Equivalent("hsetnx {table} {key} {value}", f"{PUT} --if-absent"),
        Equivalent("hdel {table} {key}", "del {table} {key}"),
        Equivalent("hincrby {table} {key} {integer}", "incr {table} {key} {integer}"),
        Equivalent("hgetall {table}", "scan {table}"),
        Equivalent("hkeys {table}", "scan {table} --keys"),
        Equivalent("hlen {table}", "scan {table} --count"),
    ),
    {
        "-h={host}": "",  # combined with the port into --address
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
    "--rev={past}": "--at={past}",
    "-w=json": "-o=json",
    "--write-out=json": "-o=json",
}
SCAN = {**READ, "--keys-only": "--keys", "--limit={count}": "--limit={count}"}
WATCH = {"--prev-kv": "--previous"}
ETCD = Store(
    "etcdctl",
    (
        Equivalent("get {key}", "get {table} {key}", {**READ, "--print-value-only": "-o=raw"}),
        Equivalent("get {key} {end}", "scan {table} --start={key} --end={end}", SCAN),
        Equivalent("get {key} {end} --print-value-only", f"{advice.PREFIX} {advice.OUTPUT}"),
        Equivalent("get {key} --prefix", "scan {table} --prefix={key}", SCAN),
        Equivalent("get {key} --prefix --count-only", "scan {table} --prefix={key} --count"),
        Equivalent("get {key} --from-key", "scan {table} --start={key}", SCAN),
        Equivalent("get {empty} --prefix", "scan {table}", SCAN),
        Equivalent("get {empty} --from-key", "scan {table}", SCAN),
        Equivalent("put {key} {value}", PUT, {"--prev-kv": "--previous"}),
        Equivalent("del {key}", "del {table} {key}"),
        Equivalent("del {key} {end}", "del {table} --start={key} --end={end}"),
        Equivalent("del {key} --prefix", "del {table} --prefix={key}"),
        Equivalent("del {key} --from-key", "del {table} --start={key}"),
        Equivalent("del {empty} --prefix", "del {table} --all"),
        Equivalent("del {empty} --from-key", "del {table} --all"),
        Equivalent("watch {key}", "watch {table} {key}", WATCH),
        Equivalent("watch {key} {end}", "watch {table} --start={key} --end={end}", WATCH),
        Equivalent("watch {key} --prefix", "watch {table} --prefix={key}", WATCH),
        Equivalent("watch {empty} --prefix", "watch {table}", WATCH),
        Equivalent("compaction|compact {past}", "compact {table} --before={past}"),
        Equivalent("member list", "members list"),
        Equivalent("endpoint status", "status"),
        Equivalent("endpoint health --cluster", "status --all"),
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
        Equivalent("get {path}", "get {table} {path}", GET),
        Equivalent("get {path} -recurse", "scan {table} --prefix={path}", GET),
        Equivalent("get -recurse", "scan {table}", GET),
        Equivalent("put {path} {data}", "put {table} {path} {data}"),
        Equivalent(
            "put {path} {data} -cas -modify-index={revision}",
            "put {table} {path} {data} --if-revision={revision}",
        ),
        Equivalent("delete {path}", "del {table} {path}"),
        Equivalent("delete {path} -recurse", "del {table} --prefix={path}"),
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
        Equivalent("get {table} {key}", "get {table} {key}", {"--raw": "-o=raw"}),
        Equivalent("put {table} {key} {value}", PUT),
        Equivalent("put {table} {key}", "put {table} {key} -"),
        Equivalent("create {table} {key} {value}", f"{PUT} --if-absent"),
        Equivalent("update {table} {key} {value} {revision}", PUT + " --if-revision={revision}"),
        Equivalent("del|rm {table} {key}", "del {table} {key}", FORCE),
        Equivalent("del|rm {table}", "tables delete {table}", FORCE),
        Equivalent("history {table} {subject}", "history {table} {subject}"),
        Equivalent("add|new {table}", "tables create {table}"),
        Equivalent("ls|list", "tables"),
        Equivalent("ls|list {table}", "scan {table} --keys"),
        Equivalent("watch {table}", "watch {table} --state"),
        Equivalent("watch {table} {subject}", "watch {table} {subject} --state"),
        Equivalent("watch {table} {subjects}", "watch {table} --prefix={subjects} --state"),
    ),
)

# Shell and SQL habits, and common guesses at Regatta commands. Used only if no store matches.
GENERAL = Store(
    "regatta",
    (
        Equivalent("ls|list", "tables"),
        Equivalent("ls|list|show tables", "tables"),
        Equivalent("ls|list|show members", "members list"),
        Equivalent("ls|list {table}", "scan {table} --keys"),
        Equivalent("count {table}", "scan {table} --count"),
        Equivalent("truncate {table}", "del {table} --all"),
        Equivalent("create table {table}", "tables create {table}"),
        Equivalent("drop table {table}", "tables delete {table}"),
        Equivalent("undelete {table}", "tables undelete {table}"),
        Equivalent("quota|quotas", "tables quotas"),
        Equivalent("quota|quotas {table}", "tables quotas {table}"),
        Equivalent("members", "members list"),
        Equivalent("get {table} --prefix={key}", "scan {table} --prefix={key}"),
        Equivalent("scan {table} {glob}", "scan {table} --prefix={glob}"),
        Equivalent("scan {table} {other}...", advice.PREFIX),
        Equivalent("put {table} {key} {data} {other}...", advice.PUT),
        Equivalent("lock {key} {other}...", advice.LOCK),
    ),
)

# The leading words that identify a store.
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
# NATS is excluded: its `rm NAME` deletes a whole table, so it must be named explicitly.
UNNAMED = (REDIS, ETCD, CONSUL)
