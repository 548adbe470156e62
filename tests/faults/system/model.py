"""The reference model: what each operation does to a table, whatever the table's size.

An effect is a predicate, since the product chooses revisions and exact times.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

from tests.faults.system.states import (
    LEASES,
    Options,
    Record,
    Records,
    State,
    contents,
    lease_key,
    selected,
)

CLOCK_ERROR_MS = 1000
OUTAGE_MS_MAX = 65_000  # by which an outage extends a TTL


class Change(NamedTuple):
    """One entry of a table's log. An operation that has nothing to do has equal states."""

    before: State
    after: State
    asked_ms: int
    applied_ms: int


class Put(NamedTuple):
    value: bytes
    ttl_s: float = 0
    lease: int = 0
    keeps_ttl: bool = False


class Saved(NamedTuple):
    """A state in a backup."""

    records: Records
    options: Sequence[Options]  # one of them
    times_ms: tuple[int, int]  # its TTLs are measured at some time between these


Effect = Callable[[Change], bool]
Writes = Mapping[bytes, Put | None]  # None deletes a key


def changed_keys(before: State, after: State) -> set[bytes]:
    return {key for key, _ in before.records.items() ^ after.records.items()}


def changes_only(change: Change, keys: Iterable[bytes]) -> bool:
    before, after = change[:2]
    is_same_table = (before.exists, before.options) == (after.exists, after.options)
    return is_same_table and changed_keys(before, after) <= set(keys)


def fits_quota(change: Change) -> bool:
    def size(state: State) -> int:
        return sum(len(key) + len(record.value) + 16 for key, record in state.records.items())

    before, after = change[:2]
    _, bytes_max, keys_max = after.options
    has_extra_keys = keys_max and len(after.records) > max(keys_max, len(before.records))
    return not (has_extra_keys or (bytes_max and size(after) > max(bytes_max, size(before))))


def is_between(earliest_ms: float, time_ms: float, latest_ms: float) -> bool:
    return earliest_ms - CLOCK_ERROR_MS <= time_ms <= latest_ms + CLOCK_ERROR_MS


def has_ttl(change: Change, record: Record, ttl_s: float) -> bool:
    return is_between(change.asked_ms, record.expires_ms - ttl_s * 1000, change.applied_ms)


def is_written(change: Change, key: bytes, put: Put | None) -> bool:
    old, new = change.before.records.get(key), change.after.records.get(key)
    if put is None or new is None:
        return put is new
    kept_ms, lease = (old.expires_ms, old.lease) if old and put.keeps_ttl else (0, put.lease)
    return (
        (new.value, new.lease) == (put.value, lease)
        and change.before.revision < new.modified <= change.after.revision
        and new.created == (old.created if old else new.modified)
        and (has_ttl(change, new, put.ttl_s) if put.ttl_s else new.expires_ms == kept_ms)
    )


def writing(writes_for: Callable[[Records], Writes]) -> Effect:
    """Write some keys, depending on the present ones, and leave all others untouched."""

    def effect(change: Change) -> bool:
        writes = writes_for(change.before.records)
        leases = {lease_key(put.lease) for put in writes.values() if put and put.lease}
        return (
            changes_only(change, writes)
            and all(is_written(change, *item) for item in writes.items())
            and leases <= change.before.records.keys()
            and fits_quota(change)
        )

    return effect


def either(*effects: Effect) -> Effect:
    return lambda change: any(effect(change) for effect in effects)


def nothing(change: Change) -> bool:
    return changes_only(change, ())


def creation(change: Change) -> bool:
    return not change.before.exists and change.after[:3] == State(exists=True)[:3]


def own_part(change: Change) -> Change:
    """Leave out the options that a restore has given to a hidden table before its creation."""
    if change.before.exists or change.after.records:
        return change
    return change._replace(after=change.after._replace(options=Options()))


def deletion(change: Change) -> bool:
    return change.before.exists and not change.after.exists


emptying = writing(dict.fromkeys)


def deleting_some(prefix: bytes) -> Effect:
    """A step of a range delete."""
    return lambda change: (
        changes_only(change, selected(change.before.records, prefix))
        and change.after.records.items() <= change.before.records.items()
    )


def incrementing(key: bytes, ttl_s: float) -> Effect:
    def adding(records: Records) -> Writes:
        old = records.get(key, Record(b"0"))
        new_ttl_s = 0 if old.expires_ms else ttl_s
        return {key: Put(b"%d" % (int(old.value) + 1), new_ttl_s, keeps_ttl=not new_ttl_s)}

    def starting_over(change: Change) -> bool:
        old, new = (state.records.get(key, Record(b"")) for state in change[:2])
        is_due = ttl_s and 0 < old.expires_ms <= change.applied_ms + CLOCK_ERROR_MS
        return (
            bool(is_due)
            and changes_only(change, [key])
            and new.value == b"1"
            and has_ttl(change, new, ttl_s)
        )

    return either(writing(adding), starting_over)


def renewing(prefix: bytes, ttl_s: float, *, adds_ttls: bool = False) -> Effect:
    """Extend the TTLs of any keys with a prefix, to at most *ttl_s*."""

    def is_renewed(change: Change, key: bytes) -> bool:
        old, new = change.before.records.get(key), change.after.records.get(key)
        if not (old and new and key.startswith(prefix) and (old.expires_ms or adds_ttls)):
            return False
        latest_ms = change.applied_ms + ttl_s * 1000 + CLOCK_ERROR_MS
        return (
            old._replace(expires_ms=new.expires_ms) == new
            and old.expires_ms < new.expires_ms <= latest_ms
        )

    return lambda change: (
        changes_only(change, change.before.records)
        and all(is_renewed(change, key) for key in changed_keys(*change[:2]))
    )


def with_leased_keys(records: Records, keys: Iterable[bytes]) -> Writes:
    keys = set(keys)
    return {
        key: None
        for key, record in records.items()
        if key in keys or lease_key(record.lease) in keys
    }


def revoking(lease: int) -> Effect:
    return writing(lambda records: with_leased_keys(records, [lease_key(lease)]))


def expiry(change: Change) -> bool:
    due = [
        key
        for key, record in change.before.records.items()
        if key not in change.after.records and 0 < record.expires_ms <= change.applied_ms
    ]
    return writing(lambda records: with_leased_keys(records, due))(change)


def setting(**options: int) -> Effect:
    return lambda change: (
        change.after[:3] == (True, change.before.records, change.before.options._replace(**options))
    )


def differences(
    puts: Mapping[bytes, Put], prefix: bytes, *, deletes: bool, sees_leases: bool = True
) -> Callable[[Records], Writes]:
    """A replacement or a sync writes only what differs."""

    def writes_for(records: Records) -> Writes:
        old = {
            key: (*one.content[:2], one.lease * sees_leases)
            for key, one in selected(records, prefix).items()
        }
        new = {
            key: put
            for key, put in puts.items()
            if put.ttl_s or old.get(key) != (put.value, False, 0)
        }
        return dict.fromkeys(old.keys() - puts.keys() if deletes else ()) | new

    return writes_for


def publishing(writes_for: Callable[[Records], Writes]) -> Effect:
    """Write, and create the table in the same step. A key may expire while it is staged."""

    def effect(change: Change) -> bool:
        writes, age_ms = writes_for(change.before.records), change.applied_ms - change.asked_ms
        expired = [
            key
            for key, put in writes.items()
            if put and 0 < put.ttl_s * 1000 <= age_ms and key not in change.after.records
        ]
        return writing(lambda _: {**writes, **dict.fromkeys(expired)})(
            change._replace(before=change.before._replace(exists=True))
        )

    return effect


def counts(records: Records, writes: Mapping[bytes, object]) -> tuple[int, int, int]:
    """Return how many keys are created, changed and deleted."""
    created, deleted = len(writes.keys() - records.keys()), list(writes.values()).count(None)
    return created, len(writes) - created - deleted, deleted


def is_lock(key: bytes, record: Record | None) -> bool:
    """Return whether a key belongs to one of etcd's locks or elections."""
    return record is not None and record.lease != 0 and key.endswith(b"/%x" % record.lease)


def may_have_expired(change: Change, record: Record) -> bool:
    return 0 < record.expires_ms <= change.applied_ms + CLOCK_ERROR_MS


def rolling_back(target: State, prefix: bytes, may_keep: Callable[[bytes], bool]) -> Effect:
    """A forced rollback *may_keep* the keys that are written meanwhile."""

    def is_right(change: Change, key: bytes) -> bool:
        old, new, wanted = (state.records.get(key) for state in (*change[:2], target))
        if is_lock(key, old or wanted):
            return new == old
        if new == old and may_keep(key):
            return True
        if wanted is None or (
            wanted.lease and lease_key(wanted.lease) not in change.before.records
        ):
            return new is None
        if new is None:
            return may_have_expired(change, wanted)
        if old and old.content == wanted.content and not (old.expires_ms or may_keep(key)):
            return new == old
        return new.content == wanted.content and (
            new == old or new.modified > change.before.revision
        )

    def effect(change: Change) -> bool:
        keys = selected({**change.before.records, **target.records}, prefix)
        return (
            changes_only(change, keys)
            and all(is_right(change, key) for key in keys)
            and fits_quota(change)
        )

    return effect


def undeleting(deleted: State) -> Effect:
    """A table that was created again, but never written, still counts as deleted."""

    def effect(change: Change) -> bool:
        old, new = deleted.records, change.after.records
        due = [key for key, one in old.items() if key not in new and may_have_expired(change, one)]
        kept = {key: old[key] for key in old.keys() - with_leased_keys(old, due).keys()}
        return not change.before.records and change.after[:3] == (True, kept, deleted.options)

    return effect


def restoring(saved: Saved) -> Effect:
    """A restore or a migration."""

    def keeps_ttl(change: Change, key: bytes) -> bool:
        shift_ms = change.after.records[key].expires_ms - saved.records[key].expires_ms
        margin_ms = 2 * (change.applied_ms - change.asked_ms)  # slow commits add to the TTL
        first_ms, last_ms = saved.times_ms
        return is_between(
            change.asked_ms - last_ms, shift_ms, change.applied_ms + margin_ms - first_ms
        )

    def effect(change: Change) -> bool:
        before, after = change[:2]
        return (
            after.revision > before.revision
            and after.incarnation != before.incarnation
            and contents(after.records) == contents(saved.records)
            and all(
                keeps_ttl(change, key) for key, record in saved.records.items() if record.expires_ms
            )
            and after.options in ([before.options] if before.exists else saved.options)
        )

    return effect


def inheriting(saved: Sequence[Options]) -> Effect:
    """Before a restore, a table without keys may get the options that it lacks."""
    return lambda change: (
        change.before[:2] == change.after[:2] == (True, {})
        and all(
            new == old or (not old and new in wanted)
            for old, new, *wanted in zip(
                change.before.options, change.after.options, *saved, strict=True
            )
        )
    )


def revoking_any(change: Change) -> bool:
    ended = [key for key in changed_keys(*change[:2]) if key.startswith(LEASES)]
    return writing(lambda records: with_leased_keys(records, ended))(change)


Topic = Sequence[Sequence[tuple[bytes, bytes | None]]]  # by partition; a key has one partition


def consuming(topic: Topic, *, is_refill: bool = False) -> Effect:
    """Apply exactly the records between the table's old and new offsets."""

    def effect(change: Change) -> bool:
        before, after = State() if is_refill else change.before, change.after
        values: dict[bytes, bytes | None] = {**before.values()}
        for partition, end in after.offsets.items():
            values.update(topic[partition][before.offsets.get(partition, 0) : end])
        expected = {key: value for key, value in values.items() if value is not None}
        goes_back = any(
            end > after.offsets.get(one, 0) for one, end in change.before.offsets.items()
        )
        return (
            after.exists
            and after.options == change.before.options
            and after.values() == expected
            and not goes_back
        )

    return effect
