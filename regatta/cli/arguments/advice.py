"""What to say about commands and flags of other stores when no command line is equivalent.

A note is true whatever else was typed. It names flags, but is no command line to paste.
"""

from regatta.cli.arguments.parser import Parser, name_of


def by_word(table: dict[str, str]) -> dict[str, str]:
    """Return a table with a row for each word on the left."""
    return {word: note for words, note in table.items() for word in words.split()}


PUT = (
    "put takes a table, a key and one value, in quotes if it has spaces. --ttl=60s sets a TTL; "
    "--if-absent, --if-value and --if-revision are conditions."
)
SEVERAL_DELETES = "del deletes keys of a table one after another; txn deletes them in one step."
PREFIX = (
    "scan, del and watch select keys by --prefix, or by --from and --to; scan --keys leaves out "
    "the values."
)
LOCK = "lock runs the command after -- while it holds a lock; --wait limits the wait for the lock."
WATCH = (
    "watch prints the changes of a table, a key or a --prefix; --state begins with the current "
    "keys, and --exec runs a command once for each batch of changes."
)
LEASES = "There are no leases: put --ttl gives a key a TTL of its own, and touch renews it."
OUTPUT = "-o chooses the output format; --help lists the formats of a command."

# Those with the name of one of our commands are for lines that name another store.
COMMAND_NOTES = by_word(
    {
        "set setex psetex setnx getset hsetnx insert update mk cas": PUT,
        "mset msetnx hset hmset multi exec eval txn": "txn writes several keys in one step.",
        "rename renamenx move copy mv cp": (
            "Keys and tables can't be renamed or copied in one call. dump and load copy a table, "
            "and txn can put one key and delete another."
        ),
        "append setrange getrange setbit getbit strlen": (
            "Values are read and written whole. put --if-revision writes only if the key is "
            "unchanged."
        ),
        "expire pexpire expireat pexpireat getex touch": (
            "Only a write replaces a TTL: put --ttl. touch --ttl extends a TTL and never shortens "
            "it; with --add-ttl it also gives a key its first one."
        ),
        "ttl pttl expiretime pexpiretime": "get -o json shows when a key expires, as deadline_ms.",
        "persist": "put without --ttl stores a value that does not expire.",
        "lease keepalive session": LEASES,
        "exists hexists": "get exits with code 3 if a key does not exist.",
        "getdel": "txn can get a key and delete it in one step.",
        "unlink hdel": SEVERAL_DELETES,
        "incrby decr decrby hincrby incrbyfloat hincrbyfloat dec": (
            "incr adds an integer, which may be negative, to the value of a key in a table."
        ),
        "keys scan hscan hvals find select ls list": PREFIX,
        "flushdb flushall": "del --all empties one table, and tables delete removes it.",
        "purge history revert": (
            "Only the current value of a key can be read or deleted. watch --since replays "
            "recent changes."
        ),
        "create add": "tables create makes a table; put --if-absent writes only a new key.",
        "publish pub subscribe sub psubscribe monitor": (
            "There are no channels: watch prints the changes of a table, a key or a --prefix."
        ),
        "watch exec-watch": WATCH,
        "lock elect": LOCK,
        "unlock": "A lock is released when the command that holds it exits, or after its --ttl.",
        "lpush rpush lpop rpop lrange sadd srem smembers sscan zadd zrem zrange zscan xadd xread": (
            "There are no lists, sets or streams: a table has keys in order, each with one value."
        ),
        "save bgsave snapshot dump restore": (
            "backup writes tables to the directory in --dir, and restore reads it. Neither uses "
            "the files of other stores."
        ),
        "export import": "dump prints a table as lines of JSON; load also reads other formats.",
        "ping health info endpoint cluster-health": (
            "status shows one node, status --all the health of all, and hash a hash of the data."
        ),
        "member members operator cluster move-leader": (
            "members lists and changes the nodes of a cluster, by their decimal ids."
        ),
        "make-mirror replicaof slaveof": (
            "A node follows another cluster if it is started with --replication.leader-address."
        ),
        "compact compaction defrag alarm": "Nodes compact logs and reuse space by themselves.",
        "user role auth acl": "Permissions are in the file that --api.access-filename names.",
        "start run serve server agent": "regatta with flags and no command starts a node.",
        "stop shutdown quit exit": "Ctrl-C or SIGTERM stops a node.",
    }
)

FLAG_NOTES = by_word(
    {
        "cas modify-index swap-with-index swap-with-value nx xx": (
            "put has the conditions --if-revision, --if-value and --if-absent; txn can also "
            "delete on a condition."
        ),
        "acquire release session": "There are no sessions here: lock holds a lock for a command.",
        "lease ignore-lease ignore-value": f"{LEASES} put --keep-ttl keeps it.",
        "ex px expire ttl": "put --ttl sets the TTL of a key, such as 60s; tables have none.",
        "rev revision": (
            "Old revisions can't be read. watch --since begins after a revision, and "
            "put --if-revision compares one."
        ),
        "order sort-by reverse": "scan prints keys in ascending order, and in no other.",
        "type": WATCH,
        "prev-kv": "Only put can print the previous value, with --show-previous.",
        "base64 hex": "--in says how keys and values are typed, and -o how they are printed.",
        "prefix recurse recursive r pattern match from-key start end stop keys-only keys": PREFIX,
        "count-only count n max limit": "scan has --limit for the first keys, and --count.",
        "stale consistency": "Reads are linearizable unless --serializable or --max-age is given.",
        "w write-out output format print-value-only raw json detailed": OUTPUT,
        "y f force": "--yes skips the question of a command that asks one.",
        "h host hostname p port endpoints endpoint http-addr url server": (
            "--address names a node as a URL or host:port, or several with commas between them."
        ),
        "cacert ca-file tls-ca-cert": "--ca names the certificate of the CA.",
        "insecure-skip-tls-verify": "--insecure accepts any certificate of the node.",
        "command-timeout dial-timeout": "--timeout limits the time for each response.",
        "user password pass": "There are no passwords: --token or --cert identifies a client.",
    }
)
# Flags that other stores write with one dash, and that mean something else here with two.
FALSE_FRIENDS = {
    ("regatta lock", "timeout"): "--wait limits the wait for a lock, and --timeout each response.",
    ("regatta watch", "key"): WATCH,
}


def flag_note(word: str, parser: Parser) -> str:
    """Return the note on a flag that *parser* does not know; empty if there is none."""
    name = name_of(word).lower()
    if note := FALSE_FRIENDS.get((parser.prog, name)):
        return note
    return "" if f"--{name}" in parser.names else FLAG_NOTES.get(name, "")
