"""The list of commands with their summaries, used by help, completion and manual pages."""

import importlib
from types import ModuleType

# Each command has a module in regatta.cli.subcommands that defines run() and parser().
# A summary has at most 56 characters, so that `regatta help` fits into 80 columns.
GROUPS = {
    "Data": {
        "get": "print the values of keys",
        "put": "store a value",
        "del": "delete keys",
        "scan": "print keys and values in key order",
        "watch": "print changes as they happen, or run a command on them",
        "txn": "compare and write in one atomic transaction",
        "incr": "increment a counter",
        "touch": "extend the TTL of keys",
        "lock": "run a command while holding a lock",
        "load": "import keys from a file, or an export of another store",
        "dump": "export a table as JSON or CSV",
        "sync": "make keys equal to the files of a directory, in one step",
        "tables": "list, create and delete tables; set quotas and retention",
    },
    "History": {
        "history": "show who changed which keys, and when",
        "diff": "show the keys that differ between two revisions or times",
        "rollback": "return keys to an earlier revision or time",
        "compact": "drop the history of a table now",
    },
    "Cluster": {
        "status": "show the status of a node and its tables",
        "hash": "print a hash of one or all tables, to compare nodes",
        "bench": "measure a node's throughput and latency",
        "members": "list, add and remove members, or repair a replica",
        "replicas": "create or scale a cluster with numbered addresses",
        "replication": "show the lag of followers, hold tables, or switch over",
        "backup": "back up tables to a directory or S3",
        "restore": "restore tables from a backup, to any cluster",
        "migrate-etcd": "copy the keys and leases of a running etcd into a table",
        "check": "check a stopped node's directories for damage",
        "recover": "start a new cluster from one node if a majority is lost",
        "report": "collect diagnostics for a bug report in one archive",
    },
    "Setup": {
        "demo": "run a node with a sample table until Ctrl-C",
        "cheat": "show three examples of each command",
        "context": "save addresses, certificates and tokens under a name",
        "cert": "create certificates for nodes and clients",
        "completion": "print a shell completion script",
        "version": "print the version",
    },
}
COMMANDS = {name: text for group in GROUPS.values() for name, text in group.items()}
# These connect to no cluster's API.
OFFLINE_COMMANDS = (
    "replicas",
    "check",
    "recover",
    "cert",
    "demo",
    "cheat",
    "context",
    "completion",
    "version",
)
# All other modules are named after their commands.
MODULES = {"del": "delete", "migrate-etcd": "migrate_etcd"}
OVERVIEW = """\
Usage: regatta COMMAND [arguments] [flags]

{commands}

`regatta help COMMAND [ACTION]` describes a command. `-o json` prints JSON.
`regatta [flags]` starts a node, and `regatta --help` lists the node's flags."""


def module_of(name: str) -> ModuleType:
    """Import the module of a command. This dominates the startup time."""
    return importlib.import_module(f"regatta.cli.subcommands.{MODULES.get(name, name)}")


def listed() -> str:
    """Return the grouped command list for `regatta --help` and the manual page."""
    lines: list[str] = []
    for title, group in GROUPS.items():
        lines += ["", f"{title} commands:"]
        lines += [f"  regatta {name:<14}{text}" for name, text in group.items()]
    return "\n".join(lines[1:])


def overview() -> str:
    """Return the text of `regatta help`, which fits on one screen."""
    lines = [
        f"{'' if place else title:<9}{name:<14}{text}"
        for title, group in GROUPS.items()
        for place, (name, text) in enumerate(group.items())
    ]
    return OVERVIEW.format(commands="\n".join(lines))
