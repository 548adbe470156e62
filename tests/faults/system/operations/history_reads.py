"""Each form of a read, at earlier revisions and at both ends of a node's history."""

import operator
from contextlib import suppress
from random import Random

from regatta_client import OutOfRange, Reason
from tests.faults.system.operations import writes
from tests.faults.system.operations.past import SELECTION, TRIMMING, Past, received, uses
from tests.faults.system.operations.registry import TABLE, Actor, operation

FORMS = {}, {}, {"keys_only": True}, {"count_only": True}, {"limit": 1}, {"limit": 5}
FILTERS = {
    "min_create_revision": lambda record, bound: record[1] >= bound,
    "max_create_revision": lambda record, bound: record[1] <= bound,
    "min_mod_revision": lambda record, bound: record[2] >= bound,
    "max_mod_revision": lambda record, bound: record[2] <= bound,
}
RESULTS = {
    "EQUAL": operator.eq,
    "GREATER": operator.gt,
    "LESS": operator.lt,
    "NOT_EQUAL": operator.ne,
}
RESTARTING = {"kill", "restart", "upgrade", "copy_directories"}


def fits(past, page, state, query):
    """Return whether a page answers a query. One with `more` may end early."""
    wanted = [
        (key, record)
        for key, record in past.records(state, "keys_only" in query).items()
        if key >= query["key"]
        and all(FILTERS[name](record, query[name]) for name in query.keys() & FILTERS)
    ]
    found = [(pair.key, received(pair)) for pair in page.kvs]
    return (
        found == ([] if "count_only" in query else wanted[: page.count])
        and page.count <= min(len(wanted), query.get("limit", len(wanted)))
        and (page.more or page.count == len(wanted))
    )


async def check_range(past, revision, query):
    page = await past.call("KV/Range", revision=revision, **query)
    states = past.states(page.revision)
    past.check(
        revision in (0, page.revision) and any(fits(past, page, state, query) for state in states),
        "a read of the past is wrong",
        *(revision, query, page, "instead of", *states),
    )
    return page


async def check_transaction(past, revision, query, result, bound):
    def is_right(state):
        revisions = [record[2] for record in past.records(state).values()] or [0]
        holds = all(RESULTS[result](revision, bound) for revision in revisions)
        page = done.responses[0].response_range
        return done.succeeded == holds and fits(past, page, state, query if holds else past.keys)

    done = await past.call(
        "KV/Txn",
        revision=revision,
        compare=[{"target": "MOD_REVISION", "result": result, "mod_revision": bound, **past.keys}],
        success=[{"request_range": query}],
        failure=[{"request_range": past.keys}],
    )
    past.check(
        any(map(is_right, states := past.states(revision))),
        "a transaction in the past is wrong",
        *(revision, query, result, bound, done, "instead of", *states),
    )


async def check_any_read(past, revision, draw):
    query = past.keys | draw.choice(FORMS)
    bound = past.place.earlier_revision(draw.randrange(6)) or 1
    if draw.random() < 0.25:
        await check_transaction(past, revision, query, draw.choice(list(RESULTS)), bound)
    else:  # only the Python handler knows `hold`
        others = {}, {}, {"hold": "limit" not in query}, {draw.choice(list(FILTERS)): bound}
        await check_range(past, revision, query | draw.choice(others))


@operation(Actor.APPLICATION, weight=2, table=TABLE, keys=SELECTION, variant=range(100))
async def read_history(place, keys, variant):
    """Only a revision before the oldest, or one that a follower has skipped, may be refused."""
    past, draw = Past(place, keys), Random(variant)
    oldest = await past.oldest_revision()
    recent = [place.earlier_revision(draw.randrange(most)) for most in (3, 6, 12, 30)]
    for revision in sorted({oldest - 1, oldest, *recent} - {-1, 0}):
        # A deletion has the revision of the table's last entry.
        is_last = any(
            version.before.revision == revision and not version.state.exists
            for version in past.versions
        )
        if is_last or not any(state.exists for state in past.states(revision)):
            continue
        try:
            await check_any_read(past, revision, draw)
        except OutOfRange as error:
            if error.reason == Reason.REVISION_COMPACTED and not past.was_followed:
                is_gone = revision < await past.oldest_revision()
                past.check(is_gone or not past.has_one_line, "a kept revision is refused", error)
    with suppress(OutOfRange):
        page = await past.call("KV/Range", revision=2**62, **past.keys)
        past.check(False, "a future revision can be read", page)


@operation(Actor.APPLICATION, table=TABLE, limit=(7, 3))
async def read_pages(place, limit):
    """Read one revision in pages, with writes in between. That needs no history."""
    past = Past(place, "")
    query = past.keys | {"limit": limit, "hold": True}
    page = await check_range(past, 0, query)
    while page.more and page.kvs:
        await writes.put(place, "b9")
        try:
            page = await check_range(past, page.revision, query | {"key": page.kvs[-1].key + b"\0"})
        except OutOfRange as error:
            past.check(uses(place.world, TRIMMING | RESTARTING), "a held revision is gone", error)
            raise
