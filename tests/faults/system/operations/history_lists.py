"""Lists of changes, diffs, and the times of revisions."""

from itertools import groupby

from regatta.pb.regatta_pb2 import HistoryChange
from tests.faults.system import model
from tests.faults.system.operations.past import (
    COMPACTING,
    COPYING,
    FORKING,
    SELECTION,
    Past,
    received,
    uses,
)
from tests.faults.system.operations.registry import RARELY, TABLE, Actor, operation

KEY_KINDS = HistoryChange.PUT, HistoryChange.DELETE, HistoryChange.EXPIRE, HistoryChange.TTL_ADDED
SMALL_PAGES_MAX = 4


def list_operation(run):
    choices = {"back": (25, 1, 2, 5), "limit": (0, 1, 2, 7), "keys_only": RARELY}
    return operation(Actor.APPLICATION, table=TABLE, keys=SELECTION, **choices)(run)


async def pages_of(past, method, limit, **fields):
    pages, token = [], ""
    while token or not pages:
        limit *= len(pages) < SMALL_PAGES_MAX
        page = await past.call(method, limit=limit, page_token=token, **past.keys, **fields)
        past.check(page.next_page_token != (token or None), "a list repeats a page", page)
        pages.append(page)
        token = page.next_page_token
    return pages


def sides(items):
    return [(item.key, (received(item.before), received(item.after))) for item in items]


@list_operation
async def diff(place, keys, back, limit, keys_only):
    """Keys differ in their values, in their leases, or in whether they have a TTL."""
    past, since = Past(place, keys), place.earlier_revision(back)
    pages = await pages_of(
        past, "History/Diff", limit, from_revision=since, keys_only=bool(keys_only)
    )

    def differences(*states):
        old, new = (model.contents(state.records) for state in states)
        changes = past.changes(*states, keys_only).items()
        return [(key, pair) for key, pair in changes if old.get(key) != new.get(key)]

    found = sides(difference for page in pages for difference in page.differences)
    allowed = [
        differences(before, after)
        for before in past.states(since)
        for after in past.states(pages[0].to_revision)
    ]
    may_be_mixed = len(pages) > 1 and past.ledger.forks  # a rewind may come between two pages
    past.check(found in allowed or may_be_mixed, "a diff is wrong", found, "instead of", *allowed)


@list_operation
async def list_changes(place, keys, back, limit, keys_only):
    past = Past(place, keys)
    since = place.earlier_revision(back) * (back < 25)
    pages = await pages_of(
        past, "History/Changes", limit, from_revision=since, keys_only=bool(keys_only)
    )
    changes = [change for page in pages for change in page.changes]
    for revision, some in groupby(changes, lambda one: one.revision):
        check_revision(past, revision, list(some), keys_only)
    if past.has_one_line:
        check_complete(past, changes, max(since, pages[-1].oldest_revision), pages[0].revision)
        await check_times(past, changes)


def check_revision(past, revision, changes, keys_only):
    if changes[0].kind == HistoryChange.TABLE_COPIED:
        check_copy(past, changes[0])
    if changes[0].kind not in KEY_KINDS:
        return
    versions = past.between(revision - 1, revision)
    equal = [
        version
        for version in versions
        if set(sides(changes)) <= past.changes(version.before, version.state, keys_only).items()
    ]
    past.check(equal, "a listed change has not happened", *changes, "instead of", *versions)
    for change in changes if past.has_one_line else ():
        version, is_expiry = equal[0], change.kind == HistoryChange.EXPIRE
        if not change.HasField("after"):
            past.check_expiry(version, is_expiry, "a list of changes")
        asked_ms = min(cause.asked_ms for cause in version.causes) - model.CLOCK_ERROR_MS
        past.check(
            asked_ms <= change.time_ms <= version.time_ms + model.CLOCK_ERROR_MS,
            "a listed change has a wrong time",
            *(change, version.time_ms),
        )


def check_copy(past, change):
    """In particular, a switchover is no reason to copy a table."""
    was_swapped = len({version.state.incarnation for version in past.versions}) > 1
    reasons = {"drop", "raise_revision", *COMPACTING, *COPYING, *FORKING}
    past.check(
        was_swapped or uses(past.place.world, reasons), "a table was copied needlessly", change
    )


def check_complete(past, changes, since, until):
    """Each change is listed once, newest first, unless a table event stands for it."""
    order = [(-change.revision, change.key) for change in changes]
    past.check(order == sorted(set(order)), "a list of changes is out of order", order)
    if past.is_single and past.was_followed:
        return  # a copy is not listed if it leaves the key as it was
    for version in past.between(since, until):
        revision = version.state.revision
        later = [other for other in changes if other.revision >= revision]
        keys = [one.key for one in later if one.revision == revision]
        is_event = later and later[-1].kind not in KEY_KINDS and (keys or past.was_followed)
        past.check(
            is_event or keys == list(past.changes(version.before, version.state)),
            "a change is not listed",
            *(version, order),
        )


async def check_times(past, changes):
    """A time stands for the last change up to then."""
    times = [change.time_ms for change in changes]
    if past.prefix or not changes or times != sorted(times, reverse=True):
        return  # a delayed write has an earlier time than the write before it
    for time_ms in times[len(times) // 2], times[0] - 1:
        earlier = [other.revision for other in changes if other.time_ms <= time_ms]
        later = [change.revision for change in changes if change.time_ms > time_ms]
        if earlier and later:
            page = await past.call("KV/Range", time_ms=time_ms, **past.keys)
            is_right = earlier[0] <= page.revision < later[-1]
            past.check(
                is_right or not past.has_one_line,
                "a time stands for a wrong revision",
                *(time_ms, page.revision, earlier, later),
            )
