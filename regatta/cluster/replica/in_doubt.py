"""Resolves writes in the log of a former leader, which the new leader may keep or replace.

The committed entries decide. If a write's entry is applied, the write gets its result. If another
entry has its index, or any applied entry has a later term, the write's entry will never be applied,
and the write may be proposed again.
"""

from regatta.cluster.replica._pending import PendingWrite
from regatta.cluster.replica.replica import Result
from regatta.raft import Entry


def resolve(
    in_doubt: list[PendingWrite], entries: list[Entry], results: list[Result]
) -> tuple[list[PendingWrite], list[PendingWrite]]:
    """Remove and return the writes that *entries* complete, and those to propose again."""
    first, last_term = entries[0].index, entries[-1].term
    done, lost, left = [], [], []
    for write in in_doubt:
        offset = write.index - first
        if 0 <= offset < len(entries) and entries[offset].term == write.term:
            write.complete(*results[offset])
            done.append(write)
        elif last_term > write.term or 0 <= offset < len(entries):
            lost.append(write)
        else:
            left.append(write)
    in_doubt[:] = left
    return done, lost
