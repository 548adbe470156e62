"""Flags that existing Helm charts and scripts pass, and that this version accepts but ignores."""

from regatta.config.flags import STRING, Flag

no_effect = "accepted but ignored"  # prefix of the help text of such a flag

# Flag names, grouped by the reason why they are ignored.
REASONS = {
    "requests do not use a worker pool": ("api.stream-workers",),
    "nodes discover each other through raft.initial-members": (
        "memberlist.address",
        "memberlist.advertise-address",
        "memberlist.members",
    ),
    "the operating system caches frequently read data": (
        "storage.block-cache-size",
        "storage.table-cache-size",
    ),
    "changes are sent from the log, in batches of a fixed size": (
        "replication.max-send-message-size-bytes",
        "replication.log-cache-size",
    ),
    "the leader cluster streams changes as they happen": (
        "replication.poll-interval",
        "replication.reconcile-interval",
        "replication.lease-interval",
        "replication.keepalive-time",
        "replication.keepalive-timeout",
        "replication.log-rpc-timeout",
        "replication.snapshot-rpc-timeout",
        "replication.max-recv-message-size-bytes",
    ),
}

ACCEPTED = [
    Flag(name, STRING, "", f"{no_effect}: {reason}")
    for reason, names in REASONS.items()
    for name in names
]
