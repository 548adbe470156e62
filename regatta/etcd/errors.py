"""The errors of etcd's API. Its clients recognize them by their whole text."""

from regatta.base.errors import TOO_BUSY, Code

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


def translated(code: Code, text: str, *, is_write: bool) -> tuple[Code, str]:
    """Return etcd's code and text for an error, or the error itself if etcd has no such error."""
    if text.startswith(PREFIX):
        return code, text
    if code is Code.DATA_LOSS:
        return code, CORRUPT
    if code is Code.RESOURCE_EXHAUSTED and text.startswith("the disk is "):
        return code, NO_SPACE
    if code is Code.UNAVAILABLE:
        if text == TOO_BUSY:
            return Code.RESOURCE_EXHAUSTED, TOO_MANY_REQUESTS
        if "is stopping" in text:
            return code, STOPPED
        if text.startswith("no node leads"):
            return code, TIMED_OUT
        if "leader" in text and "leader cluster" not in text:
            return code, TIMED_OUT if is_write and "may still" in text else LEADER_CHANGED
    return code, text
