"""The paths of the etcd port, and which of them are streams."""

PREFIXES = "/v3/", "/v3beta/"

# The gRPC method of each path after a prefix.
ROUTES = {
    "kv/range": "/etcdserverpb.KV/Range",
    "kv/put": "/etcdserverpb.KV/Put",
    "kv/deleterange": "/etcdserverpb.KV/DeleteRange",
    "kv/txn": "/etcdserverpb.KV/Txn",
    "kv/compaction": "/etcdserverpb.KV/Compact",
    "watch": "/etcdserverpb.Watch/Watch",
    "lease/grant": "/etcdserverpb.Lease/LeaseGrant",
    "lease/keepalive": "/etcdserverpb.Lease/LeaseKeepAlive",
    **{
        f"{above}lease/{name.lower()}": f"/etcdserverpb.Lease/Lease{name}"
        for above in ("", "kv/")
        for name in ("Revoke", "TimeToLive", "Leases")
    },
    **{
        f"cluster/member/{name.lower()}": f"/etcdserverpb.Cluster/Member{name}"
        for name in ("List", "Add", "Remove", "Update", "Promote")
    },
    **{
        f"maintenance/{name.lower()}": f"/etcdserverpb.Maintenance/{name}"
        for name in ("Status", "Alarm", "Defragment", "Hash", "HashKV", "Snapshot", "Downgrade")
    },
    "maintenance/transfer-leadership": "/etcdserverpb.Maintenance/MoveLeader",
    "auth/authenticate": "/etcdserverpb.Auth/Authenticate",
    "auth/status": "/etcdserverpb.Auth/AuthStatus",
    **{f"lock/{name.lower()}": f"/v3lockpb.Lock/{name}" for name in ("Lock", "Unlock")},
    **{
        f"election/{name.lower()}": f"/v3electionpb.Election/{name}"
        for name in ("Campaign", "Proclaim", "Leader", "Observe", "Resign")
    },
}

# The gRPC methods that last for as long as the client wants.
REQUEST_STREAMS = "/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseKeepAlive"
RESPONSE_STREAMS = (
    *REQUEST_STREAMS,
    *("/v3electionpb.Election/Observe", "/etcdserverpb.Maintenance/Snapshot"),
)
ENDLESS = *RESPONSE_STREAMS, "/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"
# Those that always wait for other clients. Lock and Campaign do so only behind a predecessor.
OPEN_ENDED = "/etcdserverpb.Watch/Watch", "/v3electionpb.Election/Observe"
HEALTH_SERVICE = b"/grpc.health.v1.Health/"


def paths_of(methods: tuple[str, ...]) -> frozenset[bytes]:
    """Return the paths of gRPC methods, and their paths in the JSON gateway."""
    routes = [route for route, method in ROUTES.items() if method in methods]
    paths = *methods, *(prefix + route for prefix in PREFIXES for route in routes)
    return frozenset(path.encode() for path in paths)
