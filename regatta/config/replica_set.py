"""Validates --raft.address-pattern, with which a node takes its id from its directories."""

import os
import re
from glob import escape
from pathlib import Path

from regatta.base import limits
from regatta.config.flags import Values, parse_address, quoted
from regatta.config.settings import ReplicaSet
from regatta.config.usage import usage_error

FOUNDER_ID = 1  # of the node that creates the cluster; no node joins with this id
flag = "raft.address-pattern"


def replica_set(values: Values) -> ReplicaSet | None:
    """Return the nodes that --raft.address-pattern names, or None if it is unset."""
    pattern = values[flag]
    if not pattern:
        return None
    texts = [pattern.replace("{}", str(ordinal)) for ordinal in range(limits.replica_set_max)]
    try:
        addresses = tuple(map(parse_address, texts))
    except ValueError:
        addresses = ()
    if pattern.count("{}") != 1 or not addresses or not all(addresses[0]):
        raise usage_error(
            f"{values.place(flag)}: {quoted(pattern)} is not a host and a port with one {{}}",
            "For example: kv-{}.kv-peers:5012",
        )
    name = values["memberlist.cluster-name"] or "default"
    return ReplicaSet(addresses, values["raft.cluster-id"], name)


def check_replica(values: Values, replicas: ReplicaSet) -> None:
    """Raise StartError unless the node is one of *replicas*, and leaves its id to them."""
    for name in ("raft.initial-members", "raft.node-id"):
        if values.is_changed(name):
            raise usage_error(
                f"{values.place(name)} conflicts with {values.place(flag)}",
                "Remove it: the node finds the members, and keeps its id in its directories.",
            )
    if values["raft.address"] not in replicas.addresses:
        raise usage_error(
            f"{values.place('raft.address')} must match {values.place(flag)}",
            f"Use one of {replicas.addresses[0]} to {replicas.addresses[-1]}.",
        )


def stored_node_id(state_machine_dir: Path) -> int:
    """Return the node id in the name of the data directory, or 0 if there is none.

    An interrupted first start may have left further directories, which have no data file.
    """
    stem = state_machine_dir.name
    found = [
        (os.path.exists(path / "data.mdb"), int(match[1]))
        for path in state_machine_dir.parent.glob(f"{escape(stem)}-*-*")
        if (match := re.fullmatch(r"-[0-9]+-([0-9]+)", path.name.removeprefix(stem)))
    ]
    return max(found, default=(False, 0))[1]
