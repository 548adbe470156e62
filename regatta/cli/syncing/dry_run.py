"""Checks whether a node would accept the difference of a sync, without writing or staging it.

A node checks the caller's permissions, and whether the table is writable, before it validates a
request. So an invalid request reveals both, and never reaches the table's log.
"""

from itertools import islice

from google.protobuf.message import Message

from regatta.base.errors import Reason
from regatta.base.printable import printable
from regatta.cli.exits import CommandError
from regatta.cli.output.text import print_dry_run_warning, print_notice
from regatta.cli.syncing import writing
from regatta.cli.syncing.planning import SyncPlan
from regatta_client import (
    Client,
    Delete,
    InvalidArgument,
    Key,
    PermissionDenied,
    Table,
    Unauthenticated,
    Unimplemented,
    pb,
)

TXN, COMMIT = "/regatta.v1.KV/Txn", "/regatta.v1.Staging/Commit"
request_keys_max = 1000


def check_write(client: Client, table: Table, plan: SyncPlan) -> None:
    """Raise CommandError or RegattaError if the table would reject a plan.

    Missing permission is only a warning: a job that checks a change often has a read-only token.
    """
    if not plan.write_count:
        return
    try:
        check_access(table, plan)
    except PermissionDenied as error:
        print_dry_run_warning(f"no write permission: {error.text}")
    if plan.has_table:
        check_quota(client, table, plan)


def check_access(table: Table, plan: SyncPlan) -> None:
    """Raise RegattaError unless the caller may write the plan's keys, and the table is writable."""
    keys = (one.key for one in plan.differences())
    is_staged = not writing.fits_transaction(plan)
    if is_staged:  # this needs permission on all keys, and no restore or rollback under way
        commit = pb.StagingCommitRequest(table=table.name, id=bytes(16), dry_run=True)
        probe(table, COMMIT, commit)
    remaining = islice(keys, 1 if is_staged else None)
    while some := list(islice(remaining, request_keys_max)):
        # A write cannot have a revision. A missing table has no log, and the valid request fails
        # if a put would not create it.
        request = pb.TxnRequest(table=table.name, revision=int(plan.has_table))
        request.compare.extend((Key(some[0]) == value).to_message() for value in ("never", "true"))
        request.success.extend(Delete(key).to_message() for key in some)
        probe(table, TXN, request)


def probe(table: Table, method: str, request: Message) -> None:
    """Send a request that has no effect, and raise any error other than that it is invalid."""
    try:
        table._nodes.exchange(method, request.SerializeToString(), is_read=True)
    except InvalidArgument as error:
        if error.reason == Reason.TABLE_READ_ONLY:
            raise


def check_quota(client: Client, table: Table, plan: SyncPlan) -> None:
    """Raise CommandError if a plan makes the table grow beyond its quota."""
    try:
        (quota,) = client.tables.quotas(table.name.decode())
    except (Unimplemented, UnicodeDecodeError):  # such a node or table cannot have a quota
        return
    except (PermissionDenied, Unauthenticated) as error:  # the service may have its own token
        print_notice(f"regatta: warning: the quota was not checked: {printable(error.text)}")
        return
    # A caller that may read only some keys is told that the table is empty.
    used_keys = quota.used_keys or plan.compared_count
    used_bytes = quota.used_bytes or plan.compared_bytes
    is_limited = False
    for unit, limit, used, growth in (
        ("keys", quota.max_keys, used_keys, plan.created - plan.deleted),
        ("bytes", quota.max_bytes, used_bytes, plan.added_bytes),
    ):
        if not limit or growth <= 0:
            continue
        is_limited = True
        if used + growth > limit:
            raise CommandError(
                f"the table would exceed its quota of {limit} {unit}",
                "Delete keys, or ask an administrator to raise the quota with "
                "`regatta tables set-quota`.",
            )
    if is_limited and not quota.used_keys and not may_read_all(table):
        print_notice(
            "regatta: warning: only the compared keys were counted against the quota, because the "
            "table's size needs read permission on all keys"
        )


def may_read_all(table: Table) -> bool:
    """Return whether the caller may read the whole table."""
    try:
        list(table.scan(limit=1, keys_only=True))
    except PermissionDenied:
        return False
    return True
