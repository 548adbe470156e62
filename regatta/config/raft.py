"""Validates the Raft settings: the node's identity, its cluster and its directories."""

from pathlib import Path

from regatta.config.definitions import single_node_address
from regatta.config.flags import Address, Values
from regatta.config.replica_set import FOUNDER_ID, check_replica, replica_set, stored_node_id
from regatta.config.settings import PeerTlsSettings, RaftSettings
from regatta.config.usage import required, usage_error


def raft_settings(values: Values) -> RaftSettings:
    """Return the validated raft.* flags. The address is optional for a single node."""
    cluster_id, node_id = values["raft.cluster-id"], values["raft.node-id"]
    if node_id == 0:
        place = values.place("raft.node-id")
        raise usage_error(f"{place} must not be 0", "Node ids start at 1.")
    address = values["raft.address"]
    if address is None and values["raft.initial-members"]:
        place = values.place("raft.initial-members")
        remedy = f"Pass --raft.address=<this node's address in {place}>."
        raise usage_error(f"raft address must be set with {place}", remedy)
    if values["raft.log-kept-bytes"] > values["raft.log-max-bytes"]:
        raise usage_error(
            f"{values.place('raft.log-kept-bytes')} exceeds raft.log-max-bytes",
            f"Raise --raft.log-max-bytes to {values['raft.log-kept-bytes']} or more.",
        )
    if not 0 < values["raft.heartbeat-rtt"] < values["raft.election-rtt"]:
        raise usage_error(
            f"{values.place('raft.election-rtt')} must be greater than raft.heartbeat-rtt, and "
            "both must be positive",
            "A ratio of at least 10 avoids unnecessary elections.",
        )
    if values["raft.compare-interval"] < 0:
        place = values.place("raft.compare-interval")
        raise usage_error(
            f"{place} must not be negative", "Use a duration such as 6h, or 0s for never."
        )
    address = address or single_node_address
    if not address.host or not address.port:
        raise usage_error(
            f"{values.place('raft.address')}: {address} is not reachable by other nodes",
            "Specify a host and a non-zero port.",
        )
    node_host_dir = required(values, "raft.node-host-dir")
    state_machine_dir = Path(required(values, "raft.state-machine-dir"))
    initial_members = members(values, node_id, address)
    if replicas := replica_set(values):
        check_replica(values, replicas)
        node_id = stored_node_id(state_machine_dir) or FOUNDER_ID
        initial_members = {FOUNDER_ID: address} if node_id == FOUNDER_ID else {}
    return RaftSettings(
        address=address,
        listen_address=values["raft.listen-address"] or address,
        initial_members=initial_members,
        replica_set=replicas,
        takes_part=bool(values["raft.initial-members"] or replicas),
        cluster_id=cluster_id,
        node_id=node_id,
        log_dir=Path(values["raft.wal-dir"] or node_host_dir),
        log_flag="--raft.wal-dir" if values["raft.wal-dir"] else "--raft.node-host-dir",
        data_dir=Path(f"{state_machine_dir}-{cluster_id}-{node_id}"),
        tls=peer_tls_settings(values),
        send_queue_bytes_max=values["raft.max-send-queue-size"],
        rtt_s=values["raft.rtt"],
        heartbeat_rtt=values["raft.heartbeat-rtt"],
        election_rtt=values["raft.election-rtt"],
        compare_interval_s=values["raft.compare-interval"],
        log_kept_bytes=values["raft.log-kept-bytes"],
        log_max_bytes=values["raft.log-max-bytes"],
        snapshot_entries=values["raft.snapshot-entries"],
        compaction_overhead=values["raft.compaction-overhead"],
    )


def peer_tls_settings(values: Values) -> PeerTlsSettings | None:
    """Return the validated raft.tls.* flags, or None if none is set."""
    names = [f"raft.tls.{part}-filename" for part in ("cert", "key", "ca")]
    files = [values[name] for name in names]
    if not any(files):
        return None
    for name, file in zip(names, files, strict=True):
        if not file:
            raise usage_error(
                f"{name} must be set if any other raft.tls flag is set",
                "Each node presents a certificate and verifies other nodes against a shared CA.",
            )
    return PeerTlsSettings(*map(Path, files))


def members(values: Values, node_id: int, address: Address) -> dict[int, Address]:
    """Return the address of every node by id. An empty list means a single-node cluster.

    If the list does not include this node, the node joins the listed members.
    """
    pairs = values["raft.initial-members"]
    place = values.place("raft.initial-members")
    found = dict(pairs) or {node_id: address}
    if pairs and len(found) < len(pairs):
        raise usage_error(f"{place} contains a duplicate id", "Give every node a unique id.")
    if node_id in found:
        found[node_id] = address  # the address may have changed since the list was written
    return found
