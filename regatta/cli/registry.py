"""The list of commands with their summaries, used by help, completion and manual pages."""

import importlib
from types import ModuleType

# Each command has a module in regatta.cli.subcommands that defines run() and parser().
GROUPS = {
    "Data commands": {
        "get": "print the values of keys",
        "put": "store a value",
        "del": "delete keys",
        "scan": "print keys and values in key order",
        "watch": "print changes as they happen, or run a command on each change",
        "txn": "compare and write in one atomic transaction",
        "incr": "increment a counter",
        "touch": "extend the TTL of keys",
        "lock": "run a command while holding a lock",
        "load": "import keys from a file, including exports of other stores",
        "dump": "export a table as JSON lines or CSV",
        "sync": "make keys equal to the files of a directory, in one step",
        "tables": "list, create, delete and undelete tables, and set their retention",
    },
    "History commands": {
        "history": "show who changed which keys, and when",
        "diff": "show the keys that differ between two revisions or times",
        "rollback": "return keys to their values at an earlier revision or time",
        "compact": "drop the history of a table now",
    },
    "Administration commands": {
        "status": "show the status of a node and its tables, once or continuously",
        "hash": "print a hash of one or all tables, to compare nodes",
        "bench": "measure a node's throughput and latency",
        "members": "list, add and remove cluster members",
        "replicas": "create or scale a cluster whose nodes have numbered addresses",
        "replication": "show the lag of follower clusters, hold tables, or switch over",
        "backup": "back up the tables of a running node to a directory or S3",
        "restore": "restore tables from a backup, to the same or another cluster",
        "migrate-etcd": "copy the keys and leases of a running etcd into a table",
        "check": "check a stopped node's directories for damage",
        "recover": "start a new cluster from one node after losing the majority",
        "cert": "create certificates for nodes and clients",
        "report": "collect diagnostics for a bug report in one archive",
    },
    "Getting started": {
        "demo": "run a node with a sample table until Ctrl-C",
        "cheat": "show three examples of each command",
        "context": "save addresses, certificates and tokens under a name",
        "completion": "print a shell completion script",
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
)
# All other modules are named after their commands.
MODULES = {"del": "delete", "migrate-etcd": "migrate_etcd"}


def module_of(name: str) -> ModuleType:
    """Import the module of a command. This dominates the startup time."""
    return importlib.import_module(f"regatta.cli.subcommands.{MODULES.get(name, name)}")


def listed() -> str:
    """Return the grouped command list for the help text."""
    lines: list[str] = []
    for title, group in GROUPS.items():
        lines += ["", f"{title}:"]
        lines += [f"  regatta {name:<14}{text}" for name, text in group.items()]
    return "\n".join(lines[1:])
