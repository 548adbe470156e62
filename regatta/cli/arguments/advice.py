"""Notes on commands and flags of other stores that have no equivalent command line.

Each note holds regardless of the other arguments. It names flags, but is not a command to paste.
"""

from regatta.cli.arguments.flag_names import CommandFlags, name_of


def by_word(table: dict[str, str]) -> dict[str, str]:
    """Expand keys of space-separated words into one entry per word."""
    return {word: note for words, note in table.items() for word in words.split()}


PUT = (
    "put takes a table, a key and one value, quoted if it has spaces. --ttl=60s sets a TTL; "
    "--if-absent, --if-value and --if-revision are conditions."
)
SEVERAL_DELETES = "del deletes keys of a table one at a time; txn deletes them atomically."
PREFIX = (
    "scan, del and watch select keys by --prefix, or by --start and --end; scan --keys omits "
    "the values."
)
LOCK = "lock runs the command after -- while it holds a lock; --max-wait limits the wait."
WATCH = (
    "watch prints the changes of a table, a key or a --prefix; --state begins with the current "
    "keys, --since after a revision or time, and --exec runs a command for each batch of changes."
)
LEASES = "There are no leases: put --ttl gives a key its own TTL, and touch renews it."
OUTPUT = "-o chooses the output format; --help lists the formats of a command."

# Entries named like a Regatta command apply when the command line names another store.
COMMAND_NOTES = by_word(
    {
        "set setex psetex setnx getset hsetnx insert update mk cas": PUT,
        "mset msetnx hset hmset multi exec eval txn": "txn writes several keys atomically.",
        "rename renamenx move copy mv cp": (
            "Keys and tables cannot be renamed or copied directly. dump and load copy a table, "
            "and txn can put one key and delete another."
        ),
        "append setrange getrange setbit getbit strlen": (
            "Values are read and written whole. put --if-revision writes only if the key is "
            "unchanged."
        ),
        "expire pexpire expireat pexpireat getex touch": (
            "Only a write replaces a TTL: put --ttl. touch --ttl extends a TTL and never shortens "
            "it; with --add-ttl it also sets a TTL on a key that has none."
        ),
        "ttl pttl expiretime pexpiretime": "get -o json shows when a key expires, as deadline_ms.",
        "persist": "put without --ttl stores a value that does not expire.",
        "lease keepalive session": LEASES,
        "exists hexists": "get exits with code 3 if a key does not exist.",
        "getdel": "txn can get a key and delete it atomically.",
        "unlink hdel": SEVERAL_DELETES,
        "incrby decr decrby hincrby incrbyfloat hincrbyfloat dec": (
            "incr adds an integer, which may be negative, to the value of a key in a table."
        ),
        "keys scan hscan hvals find select ls list": PREFIX,
        "flushdb flushall": "del --all empties one table, and tables delete removes it.",
        "history log blame": "history lists the changes of a table, a key or a --prefix.",
        "revert undo undelete": (
            "rollback --to returns keys to a revision that history shows; tables undelete brings "
            "back a deleted table."
        ),
        "purge": "del deletes a key, and compact drops the old values of all keys of a table.",
        "create add": "tables create creates a table; put --if-absent writes only a new key.",
        "publish pub subscribe sub psubscribe monitor": (
            "There are no channels: watch prints the changes of a table, a key or a --prefix."
        ),
        "watch exec-watch": WATCH,
        "lock elect": LOCK,
        "unlock": "A lock is released when the command that holds it exits, or after its --ttl.",
        "lpush rpush lpop rpop lrange sadd srem smembers sscan zadd zrem zrange zscan xadd xread": (
            "There are no lists, sets or streams: a table holds sorted keys, each with one value."
        ),
        "save bgsave snapshot dump restore": (
            "backup writes tables to the directory given by --dir, and restore reads them. Neither "
            "supports the file formats of other stores."
        ),
        "export import": "dump prints a table as JSON Lines; load also reads other formats.",
        "ping health info endpoint cluster-health": (
            "status shows one node, status --all checks every node, and hash prints a data hash."
        ),
        "member members operator cluster move-leader": (
            "members lists and changes the nodes of a cluster, by their decimal ids."
        ),
        "make-mirror replicaof slaveof": (
            "A node follows another cluster if it is started with --replication.leader-address."
        ),
        "compact compaction": (
            "Nodes drop old values when a table's retention has passed; compact drops those of one "
            "table now, all or --before a revision."
        ),
        "defrag alarm": "Nodes compact logs and reuse space automatically.",
        "user role auth acl": "Permissions are in the ACL file set by --api.access-filename.",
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
        "acquire release session": "There are no sessions: lock holds a lock while a command runs.",
        "lease ignore-lease ignore-value": f"{LEASES} put --keep-ttl preserves the TTL.",
        "ex px expire ttl": "put --ttl sets the TTL of a key, such as 60s; tables have none.",
        "rev revision": (
            "get, scan and dump read a past revision with --at. watch --since starts after a "
            "revision, and put --if-revision compares one."
        ),
        "order sort-by reverse": "scan always prints keys in ascending order.",
        "type": WATCH,
        "prev-kv": (
            "put --previous and watch --previous print the previous value; history shows "
            "deleted values."
        ),
        "base64 hex": "--in sets the input encoding of keys and values, and -o the output format.",
        "prefix recurse recursive r pattern match from-key start end stop keys-only keys": PREFIX,
        "count-only count n max limit": "scan --limit limits the keys; scan --count counts them.",
        "stale consistency": "Reads are linearizable unless --serializable or --max-age is given.",
        "w write-out output format print-value-only raw json detailed": OUTPUT,
        "y f force": "--yes skips the confirmation prompt of commands that have one.",
        "h host hostname p port endpoints endpoint http-addr url server": (
            "--address takes a node's URL or host:port, or a comma-separated list of them."
        ),
        "cacert ca-file tls-ca-cert": "--ca sets the CA certificate used to verify the server.",
        "insecure-skip-tls-verify": "--insecure skips verification of the server certificate.",
        "command-timeout dial-timeout": "--timeout limits the time for each response.",
        "user password pass": "There are no passwords: --token or --cert identifies a client.",
    }
)
# Single-dash flags of other stores whose double-dash form means something else in Regatta.
FALSE_FRIENDS = {
    ("regatta lock", "timeout"): "--max-wait limits the wait for a lock, --timeout each response.",
    ("regatta watch", "key"): WATCH,
}


def flag_note(word: str, command: CommandFlags) -> str:
    """Return the note on a flag that *command* does not accept; empty if there is none."""
    name = name_of(word).lower()
    if note := FALSE_FRIENDS.get((command.prog, name)):
        return note
    return "" if f"--{name}" in command.names else FLAG_NOTES.get(name, "")
