"""The events of watches with each option, from an earlier revision and across nodes."""

import asyncio
from contextlib import suppress
from itertools import count, groupby

from tests.faults.system.operations import rpc
from tests.faults.system.operations.past import SELECTION, Past, received
from tests.faults.system.operations.registry import TABLE, YES_OR_NO, Actor, operation

OPTIONS = "", "", "prev_kv", "every_key", "prev_kv,every_key", "prev_kv,keys_only", "newest_only"


def revision_of(event):
    return event.revision or event.put.mod_revision


def keys_of(event, present):
    first, end = event.put.key or event.deleted, event.range_end
    return (
        [key for key in present if first <= key and (key < end or end == b"\0")] if end else [first]
    )


class Events:
    """Compares the responses of a watch with the ledger."""

    def __init__(self, past, options, revision):
        self._past, self._options, self._revision = past, options, revision
        self._pending = []

    def take(self, response):
        self._pending += response.changes
        if response.more:
            return
        past, since, events = self._past, self._revision, self._pending
        self._revision, self._pending = response.revision, []
        order = [since, *(revision_of(other) - 0.5 for other in events), response.revision]
        past.check(order == sorted(order), "a watch goes back", since, response)
        if "newest_only" in self._options:
            self._check_effect(events, since, response.revision)
            return
        due = {one.state.revision: one for one in past.between(since, response.revision)}
        sent = {revision: list(some) for revision, some in groupby(events, revision_of)}
        for revision in due | sent:
            self._check_effect(sent.get(revision, []), revision - 1, revision)
        for event in events:
            if version := due.get(revision_of(event)):
                self._check_details(event, version, sent[revision_of(event)])

    def _records(self, revision):
        return self._past.records(self._past.states(revision)[-1], "keys_only" in self._options)

    def _check_effect(self, events, since, until):
        """The events lead from one revision to the other. An added TTL has no event."""
        copy, wanted = self._records(since), self._records(until)
        for event in events:
            copy |= dict.fromkeys(keys_of(event, copy), received(event.put))
        self._past.check(
            {key: one[:3] for key, one in copy.items() if one}
            == {key: one[:3] for key, one in wanted.items()},
            "the events of a watch are wrong",
            *(self._options, since, until, *events, "do not lead to", wanted),
        )

    def _check_details(self, event, version, together):
        past, key = self._past, event.put.key or event.deleted
        if event.range_end:
            past.check("every_key" not in self._options, "a watch omits keys", event)
            return
        old = self._records(version.state.revision - 1) if "prev_kv" in self._options else {}
        past.check(
            received(event.prev_kv) == old.get(key), "a previous value is wrong", event, version
        )
        if event.deleted:
            past.check_expiry(version, event.expired, "a watch")
        elif event is [one for one in together if key in keys_of(one, [key])][-1]:
            is_right = event.put.deadline_ms == version.state.records[key].expires_ms
            past.check(is_right, "an event has a wrong expiry time", event, version)


@operation(
    Actor.APPLICATION,
    table=TABLE,
    keys=SELECTION,
    back=(5, 0, 1, 25),
    options=OPTIONS,
    moves=YES_OR_NO,
    s=(0.1, 0.1, 1, 3),
)
async def watch_events(place, keys, back, options, moves, s):
    """If it *moves*, it resumes at the next node after each response with changes."""
    past, since = Past(place, keys), place.earlier_revision(back) or 1
    options = dict.fromkeys(filter(None, options.split(",")), True)
    events, table = Events(past, options, since), place.table.encode()
    request = {"since_revision": since, "progress_interval_ms": 500, **past.keys, **options}
    request["incarnation"] = past.states(since)[-1].incarnation

    async def watch_at(number):
        address = place.cluster.node(number).host.api.public
        timeout_s = 60 if number % 2 else None  # a watch with a deadline stays in Python
        async with rpc.calling(
            address, "regatta.v1.Watch/Watch", timeout_s, table=table, **request
        ) as responses:
            async for response in responses:
                place.world.machines.collect_sightings()
                if not past.has_one_line:
                    return False
                events.take(response)
                if moves and response.changes:
                    request["resume_token"] = response.resume_token
                    return True

    with suppress(TimeoutError):
        async with asyncio.timeout(s):
            for number in count(place.node):
                if not await watch_at(number):
                    break
