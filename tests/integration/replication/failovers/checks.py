"""Checks a record for lost writes, wrong values and understated lag.

A promotion loses the revisions after the one that `promote` prints. That output is verified, too:
every other write must show in reads, in the next write of its key, and in the final contents.
"""

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import accumulate

from tests.integration.replication.failovers.record import (
    Claim,
    Promotion,
    Record,
    Write,
    time_of_day,
)

EXPIRY_SLACK_S = 0.5  # a cluster's clock is not the monotonic clock


class Checker:
    """Compares the observations with each other. Each check yields descriptions of violations."""

    def __init__(self, record: Record, since_s: float = -math.inf) -> None:
        """Check the responses from *since_s* until now. No promotion may be in progress."""
        # A write is recorded before it is sent, so this order includes all that were read.
        self._claims = [one for one in record.claims if one.read.answered_s >= since_s]
        self._reads = [one for one in record.reads if one.answered_s >= since_s]
        self._record, self.writes, self._since_s = record, record.writes.copy(), since_s
        self._by_key: dict[tuple[str, str], list[Write]] = defaultdict(list)
        self._changes: dict[str, list[Write]] = defaultdict(list)
        for write in self.writes:
            self._by_key[write.table, write.key].append(write)
        for write in sorted(self.writes, key=lambda one: one.acknowledged_s):
            if write.is_change:
                self._changes[write.table].append(write)
        self._newest: dict[tuple[str, int, int], list[Write | None]] = {}
        self.split_count = 0  # claims that were compared with a replaced leader's writes only

    def violations(self) -> list[str]:
        checks = self.check_copies, self.check_values, self.check_saved, self.check_lag
        return [*self._record.faults, *(one for check in checks for one in check())]

    def check_copies(self) -> Iterator[str]:
        """Check that no switchover has replaced a table."""
        for number, switchover in enumerate(self._record.switchovers, 1):
            yield from (f"switchover {number} replaced a table: {one}" for one in switchover.copies)

    def _discarded_by(self, table: str, revision: int) -> Promotion | None:
        return next((one for one in self._record.promotions if one.discards(table, revision)), None)

    def lost_in(self, promotion: Promotion) -> list[Write]:
        changes = (one for one in self.writes if one.is_change)
        return [one for one in changes if promotion.discards(one.table, one.revision)]

    # Values.

    def _possible(self, table: str, key: str, revision: int, time_s: float) -> set[str | None]:
        """Return the values that a key may have at a revision that was read before *time_s*."""
        branch, values = self._discarded_by(table, revision), set()
        for write in reversed(self._by_key.get((table, key), ())):
            if write.revision > revision:
                continue
            may_expire = write.sent_s + write.ttl_s - EXPIRY_SLACK_S < time_s
            own = {write.value, None} if may_expire else {write.value}
            if not write.revision:
                values |= own
            elif write.is_change:
                discarded_by = self._discarded_by(table, write.revision)
                if discarded_by is None or discarded_by is branch:
                    return values | own
        return values | {None}

    def check_values(self) -> Iterator[str]:
        """Check the value that each read returned, and that each write replaced."""
        for write in self.writes:
            if write.has_previous and write.revision and write.acknowledged_s >= self._since_s:
                before = write.revision - write.is_change
                values = self._possible(write.table, write.key, before, write.acknowledged_s)
                if write.previous not in values:
                    yield f"a write replaced none of {values}: {write}"
        for read in self._reads:
            values = self._possible(read.table, read.key, read.revision, read.answered_s)
            if read.value not in values:
                yield f"a read returned none of {values}: {read}"

    def check_contents(self, table: str, found: Mapping[str, str], time_s: float) -> Iterator[str]:
        """Check the final contents of a table."""
        for key in found.keys() | {key for name, key in self._by_key if name == table}:
            values = self._possible(table, key, 2**64, time_s)
            if found.get(key) not in values:
                yield f"{key} in {table} ends as {found.get(key)!r}, not as one of {values}"

    # Saved files.

    def check_saved(self) -> Iterator[str]:
        """Check that each cluster has saved exactly the lost writes that it had."""
        for number, promotion in enumerate(self._record.promotions, 1):
            lost = self.lost_in(promotion)
            for cluster, reached in promotion.reached.items():
                where, saved = f"promotion {number}: {cluster}", set()
                for line in promotion.saved.get(cluster, ()):
                    value = line["after"] and line["after"]["value"]
                    saved.add((line["table"], line["revision"], line["key"], value))
                    if not promotion.discards(line["table"], line["revision"]):
                        yield f"{where} saved a write that was not lost: {line}"
                for write in lost:
                    revision = reached.get(write.table, 0)
                    had = write.revision <= revision and promotion.discards(write.table, revision)
                    had |= cluster == promotion.former  # even if it wrote after stepping down
                    if had and (write.table, write.revision, write.key, write.value) not in saved:
                        yield f"{where} did not save a lost write: {write}"

    # Lag.

    def check_lag(self) -> Iterator[str]:
        """Check that each node had the highest revision that was acknowledged before its lag."""
        self.split_count = 0
        for claim in self._claims:
            table, as_of_s = claim.read.table, claim.asked_s - claim.lag_s
            changes, newest = self._changes[table], self._newest_writes(claim)
            due = newest[bisect_left(changes, as_of_s, key=lambda one: one.acknowledged_s)]
            if due is not None and due.revision > claim.revision:
                yield (
                    f"{time_of_day(claim.asked_s)} {claim.source}: {claim.read.node} is said to be "
                    f"{claim.lag_s:.3f} s behind {claim.origin or 'the leader'}, but has {table} "
                    f"at revision {claim.revision}; {due.node} had acknowledged {due.revision} "
                    f"{claim.asked_s - due.acknowledged_s:.3f} s before"
                )

    def _newest_writes(self, claim: Claim) -> list[Write | None]:
        """Return the newest write that a claim covers among the first 0, 1, 2, ... changes.

        Lost writes count until the promotion, and on the old side until the partition ends. While
        two clusters accept writes, those that hear from the former one cannot know of the other,
        so their claims cover only its writes, unless they name the successor.
        """
        table, promotions = claim.read.table, self._record.promotions
        lost_from, split = len(promotions), -1
        for number, one in reversed(list(enumerate(promotions))):
            is_old_side, answered_s = claim.cluster in one.old_side, claim.read.answered_s
            if answered_s < (one.healed_s if is_old_side else one.begun_s):
                lost_from = number
            if (
                one.begun_s < claim.asked_s - claim.lag_s < one.stepped_down_s
                and (is_old_side or answered_s > one.healed_s)
                and claim.origin != one.successor
                and claim.revision < one.end(table)
            ):
                split = number
        self.split_count += split >= 0
        if (table, lost_from, split) not in self._newest:
            end = promotions[split].end(table) if split >= 0 else math.inf

            def newer(newest: Write | None, write: Write) -> Write | None:
                is_lost = any(one.discards(table, write.revision) for one in promotions[:lost_from])
                is_newer = newest is None or write.revision > newest.revision
                return write if is_newer and write.revision < end and not is_lost else newest

            found = list(accumulate([None, *self._changes[table]], newer))
            self._newest[table, lost_from, split] = found
        return self._newest[table, lost_from, split]
