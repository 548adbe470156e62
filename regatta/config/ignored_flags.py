"""Flags that charts and scripts pass, and that this version has nothing to do for."""

from regatta.config.flags import BOOL, STRING, Flag

no_effect = "accepted and without effect"  # begins the meaning of such a flag

SWITCHES = ("replication.enabled", "replication.client-cert-auth")
# Names of flags by the reason why there is nothing to do.
REASONS = {
    "calls need no pool of workers": ("api.stream-workers",),
    "nodes find each other by raft.initial-members": (
        "memberlist.address",
        "memberlist.advertise-address",
        "memberlist.members",
    ),
    "the system itself keeps in memory what is read often": (
        "storage.block-cache-size",
        "storage.table-cache-size",
    ),
    "followers call the clients' port": (
        "replication.enabled",
        "replication.address",
        "replication.client-cert-auth",
        "replication.max-send-message-size-bytes",
        "replication.log-cache-size",
    ),
    "the leader sends changes as they happen": (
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
    Flag(name, BOOL, "false", f"{no_effect}: {reason}")
    if name in SWITCHES
    else Flag(name, STRING, "", f"{no_effect}: {reason}")
    for reason, names in REASONS.items()
    for name in names
]
