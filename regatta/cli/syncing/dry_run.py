"""Checks whether a node would accept the difference of a sync, without writing or staging it."""

from itertools import islice

from regatta.base.printable import printable
from regatta.cli.exits import CommandError
from regatta.cli.output.text import print_dry_run_warning, print_notice
from regatta.cli.syncing import writing
from regatta.cli.syncing.planning import SyncPlan
from regatta_client import Client, PermissionDenied, Table, Unauthenticated, Unimplemented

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
        scope = "" if writing.fits_transaction(plan) else " on the whole table"
        print_dry_run_warning(f"no write permission{scope}: {error.text}")
    if plan.has_table:
        check_quota(client, table, plan)


def check_access(table: Table, plan: SyncPlan) -> None:
    """Raise RegattaError unless the caller may write the plan's keys, and the table is writable."""
    if not writing.fits_transaction(plan):
        writing.check_writable(table)
        return
    keys = (difference.key for difference in plan.differences())
    while some := list(islice(keys, request_keys_max)):
        writing.check_writable(table, some)


def check_quota(client: Client, table: Table, plan: SyncPlan) -> None:
    """Raise CommandError if a plan makes the table grow beyond its quota."""
    try:
        (quota,) = client.tables.quotas(table.name.decode())
    except (Unimplemented, UnicodeDecodeError):  # such a node or table cannot have a quota
        return
    except (PermissionDenied, Unauthenticated) as error:  # the service may have its own token
        print_notice(f"regatta: warning: the quota was not checked: {printable(error.text)}")
        return
    # The usage is 0 for a caller that may read only some keys.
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
