"""The errors of etcd's API. Its clients recognize them by their whole text.

They are sent without details: gRPC for Go would no longer find them equal to etcd's errors.
"""

from regatta.base.errors import Code, Outcome, Reason, RegattaError, error_of

PREFIX = "etcdserver: "

COMPACTED = PREFIX + "mvcc: required revision has been compacted"
FUTURE_REVISION = PREFIX + "mvcc: required revision is a future revision"
LEASE_NOT_FOUND = PREFIX + "requested lease not found"
TTL_TOO_LARGE = PREFIX + "too large lease TTL"
REQUEST_TOO_LARGE = PREFIX + "request is too large"
NO_KEY = PREFIX + "key is not provided"
DUPLICATE_KEY = PREFIX + "duplicate key given in txn request"
TOO_MANY_OPERATIONS = PREFIX + "too many operations in txn request"
INVALID_SORT = PREFIX + "invalid sort option"
KEY_NOT_FOUND = PREFIX + "key not found"
VALUE_PROVIDED = PREFIX + "value is provided"
LEASE_PROVIDED = PREFIX + "lease is provided"
NO_LEADER = PREFIX + "no leader"
LEADER_CHANGED = PREFIX + "leader changed"
TIMED_OUT = PREFIX + "request timed out"
STOPPED = PREFIX + "server stopped"
NO_SPACE = PREFIX + "mvcc: database space exceeded"
TOO_MANY_REQUESTS = PREFIX + "too many requests"
CORRUPT = PREFIX + "corrupt cluster"
AUTHENTICATION_OFF = PREFIX + "authentication is not enabled"
AUTHENTICATION_FAILED = PREFIX + "authentication failed, invalid user ID or password"
NO_USER = PREFIX + "user name is empty"
INVALID_TOKEN = PREFIX + "invalid auth token"
PERMISSION_DENIED = PREFIX + "permission denied"

# The reasons for which a watch is refused.
EMPTY_WATCH_RANGE = "mvcc: watcher range is empty"
DUPLICATE_WATCH_ID = "mvcc: duplicate watch ID provided on the WatchStream"

BY_REASON: dict[str, tuple[Code, str]] = {
    Reason.DATA_LOSS: (Code.DATA_LOSS, CORRUPT),
    Reason.DISK_FULL: (Code.RESOURCE_EXHAUSTED, NO_SPACE),
    Reason.QUOTA_EXCEEDED: (Code.RESOURCE_EXHAUSTED, NO_SPACE),
    Reason.TOO_MANY_WRITES: (Code.RESOURCE_EXHAUSTED, TOO_MANY_REQUESTS),
    Reason.NODE_STOPPING: (Code.UNAVAILABLE, STOPPED),
    Reason.NO_LEADER: (Code.UNAVAILABLE, TIMED_OUT),
    Reason.LEADER_CHANGED: (Code.UNAVAILABLE, LEADER_CHANGED),
}


def translated(error: RegattaError) -> RegattaError:
    """Return an error with etcd's code and text, or the error itself if etcd has no such error."""
    if error.reason not in BY_REASON:
        return error
    code, text = BY_REASON[error.reason]
    if error.reason == Reason.LEADER_CHANGED and error.outcome is not Outcome.NOT_APPLIED:
        text = TIMED_OUT  # clients repeat a request after a change of leader
    return error_of(code, text, error.reason, error.outcome)
