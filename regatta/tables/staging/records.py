"""Interprets the restore records of a table, including those that state no purpose."""

import hashlib

from regatta.base.errors import FailedPrecondition, Outcome, Reason
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._read_snapshot import RestoreState
from regatta.tables.staging.policy import Purpose, outranks

id_bytes = 16
DRY_RUN_SLOTS = range(1, 5)  # all other purposes share slot 0
CLIENT_PREFIX = b"\xffload\xff"  # by which nodes before format 16 recognize a replacement


def stored_id(client_id: bytes) -> bytes:
    """Return the id of the restore record for a client's staged table."""
    return (CLIENT_PREFIX + hashlib.sha256(client_id).digest())[:id_bytes]


def purpose_of(table: TableState, record: RestoreState) -> Purpose:
    """Return the purpose of a record. It is inferred if a member was older when it began."""
    if record.purpose:
        return Purpose(record.purpose)
    if record.id.startswith(CLIENT_PREFIX):
        return Purpose.SYNC if table.has_live_copy else Purpose.REPLACEMENT
    if table.has_live_copy:
        return Purpose.ROLLBACK
    return Purpose.RESTORE if table.meta.upstream is None else Purpose.FOLLOWER_COPY


def running_purpose(snapshot: ReadSnapshot, table: TableState | None) -> Purpose | None:
    """Return why a table is being staged, apart from dry runs."""
    record = snapshot.restoring(table.group) if table else None
    return purpose_of(table, record) if table and record else None


def check_precedence(running: Purpose | None, starting: Purpose) -> None:
    """Raise FailedPrecondition if the *running* operation rejects the *starting* one."""
    if running is None or not outranks(running, starting):
        return
    if starting == Purpose.ROLLBACK:
        text = (
            "a restore of the table is unfinished, and nothing was rolled back: finish or cancel "
            "the restore first"
        )
    else:
        text = (
            "a restore or a large rollback of the table is unfinished, and nothing was written: "
            "wait for it, or cancel the restore with `regatta restore DIRECTORY --give-up`. "
            "An interrupted migration from etcd must be repeated"
        )
    raise FailedPrecondition(text, reason=Reason.OPERATION_IN_PROGRESS, outcome=Outcome.NOT_APPLIED)
