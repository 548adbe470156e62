"""The commands and what each does, for help, completion and manual pages."""

import importlib
from types import ModuleType

# Each has a module of its name in this package, which has run() and parser().
GROUPS = {
    "What tables hold": {
        "get": "print the values of keys",
        "put": "store a value",
        "del": "delete keys",
        "scan": "print pairs in the order of their keys",
        "watch": "print changes as they happen, or run a command at each",
        "txn": "compare and write in one atomic step",
        "incr": "add to a number",
        "touch": "renew keys that end by themselves",
        "lock": "run a command while it holds a lock",
        "load": "store the pairs of a file, also of other stores",
        "dump": "print a table as lines of JSON",
        "tables": "list, create and delete tables",
    },
    "Nodes": {
        "status": "show a node and its tables, once or all the time",
        "hash": "print a hash of all tables, or of one, by which nodes can be compared",
        "bench": "measure how many calls a node answers, and how fast",
        "members": "take nodes into a cluster and out of it",
        "replication": "show how far a follower is behind; hold its tables, or promote it",
        "backup": "write all tables of a node that runs to a directory",
        "restore": "put them back, there or elsewhere",
        "check": "look for damage in a stopped node's directories",
        "recover": "begin a new cluster with one node, when most are lost for good",
        "cert": "make certificates for nodes and clients",
        "report": "write one file with what a report of a fault needs",
    },
    "To begin with": {
        "demo": "run a node with a sample table until Ctrl-C",
        "cheat": "show three examples of each command",
        "context": "keep addresses, certificates and tokens by names",
        "completion": "print what has a shell complete these commands",
    },
}
COMMANDS = {name: text for group in GROUPS.values() for name, text in group.items()}
MODULES = {"del": "delete"}  # the others are called like their commands


def module_of(name: str) -> ModuleType:
    """Load the module of a command, which takes longer than all before it."""
    return importlib.import_module(f"regatta.cli.subcommands.{MODULES.get(name, name)}")


def listed() -> str:
    """Return a line for each command, in groups."""
    lines: list[str] = []
    for title, group in GROUPS.items():
        lines += ["", f"{title}:"]
        lines += [f"  regatta {name:<12}{text}" for name, text in group.items()]
    return "\n".join(lines[1:])
