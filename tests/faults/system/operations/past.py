"""What a node must know of a table's past, according to the ledger."""

from tests.faults.system import model
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import now_ms
from tests.faults.system.operations import etcd, rpc
from tests.faults.system.operations.registry import KEYS
from tests.faults.system.states import HISTORY_OFF, selected
from tests.faults.system.world import Refused

SELECTION = "", "", "a", "b", "a0", "a0", "b1"  # a prefix, or a single key
# The operations and flags with which a node may lack a part of the history, or of the log.
COMPACTING = {"compact", "etcd_compact"}
COPYING = {"raft.snapshot-entries", "add_member", "replace_member", "recopy", "release"}
FORKING = {"promote", "lose_volume", "revert", "recover"}
TRIMMING = {"history.max-bytes", "drop", *COMPACTING, *COPYING, *FORKING}


def uses(world, names):
    """Return whether the script has one of these operations or flags."""
    return not names.isdisjoint([*world.script.flags, *(step.name for step in world.script.steps)])


def stored(record, keys_only=False):
    """Return what the history keeps of a record. A renewal changes earlier expiry times, too."""
    return record and (b"" if keys_only else record.value, *record[1:3], record.expires_ms > 0)


def received(pair):
    """Return a KeyValue in the form of `stored`."""
    found = pair.value, pair.create_revision, pair.mod_revision, pair.deadline_ms > 0
    return found if pair.key else None


class Past:
    """Some keys of a table, and the node that is asked for them."""

    def __init__(self, place, keys):
        self.place, self.prefix, self.ledger = place, keys.encode(), place.world.ledger
        self.address = place.cluster.node(place.node).host.api.public
        self.is_single = self.prefix in KEYS
        self.keys = {"key": self.prefix} if self.is_single else etcd.range_of(self.prefix)
        if not place.head().state.revision:
            raise Refused("there is no table")

    async def call(self, method, **fields):
        table = self.place.table.encode()
        response = await rpc.call(self.address, f"regatta.v1.{method}", table=table, **fields)
        self.place.world.machines.collect_sightings()
        return response

    def check(self, holds, summary, *details):
        where = f"keys {self.prefix} of table {self.place.table} in {self.place.cluster.name}"
        Invariant.AGREEMENT.check(holds, summary, where, *details)

    @property
    def versions(self):
        return self.ledger.versions[self.place.table]

    @property
    def has_one_line(self):
        """Whether each revision has only ever stood for one state."""
        line = set(self.versions[-1].lineage())
        return not (self.ledger.forks or self.ledger.lost_disk_count) and all(
            version in line for version in self.versions if version.causes
        )

    @property
    def was_followed(self):
        entries = self.ledger.shown[self.place.cluster.name, self.place.table]
        return any(entry.state.is_followed for entry in entries)

    def states(self, revision):
        """Return the state at a revision, for each line of history."""
        states = [one.state for one in self.ledger.at(self.place.table, revision)]
        # A deletion has its revision from the start, and the history has no keys at it.
        return sorted(states, key=lambda state: not state.is_closed)

    def records(self, state, keys_only=False):
        found = sorted(selected(state.records, self.prefix).items())
        return {key: stored(one, keys_only) for key, one in found}

    def changes(self, before, after, keys_only=False):
        """Return the old and the new record of each key that has changed."""
        # Omitted values count too, since a migration can change a value but not its revisions.
        old, new = self.records(before), self.records(after)
        keys = [key for key in sorted(old | new) if old.get(key) != new.get(key)]
        if keys_only:
            old, new = self.records(before, keys_only), self.records(after, keys_only)
        return {key: (old.get(key), new.get(key)) for key in keys}

    def between(self, since, until):
        """Return the versions after one revision up to another that have changed the keys."""
        return [
            version
            for version in self.versions
            if since < version.state.revision <= until
            and self.changes(version.before, version.state)
        ]

    def check_expiry(self, version, is_expiry, who):
        """Check whether a delete was rightly reported as an expiry."""
        possible = {cause.effect is model.expiry for cause in version.causes}
        self.check(is_expiry in possible, f"{who} confuses an expiry with a delete", version)

    async def oldest_revision(self):
        """Return where the node's history begins. It needs a reason for what it has dropped."""
        status = await rpc.call(self.address, "regatta.v1.History/Status", name=self.place.table)
        if not status.tables:
            raise Refused("there is no table")
        oldest, entries = status.tables[0].oldest_revision, self.ledger.shown
        first = next(
            entry.state.revision
            for entry in entries[self.place.cluster.name, self.place.table]
            if entry.state.exists
        )
        due_ms = now_ms() - self._shortest_retention_ms() + model.CLOCK_ERROR_MS
        early = [one for one in self.between(first, oldest) if one.time_ms > due_ms]
        self.check(
            not early or uses(self.place.world, TRIMMING) or self.was_followed,
            "history was dropped without a reason",
            *(status, *early),
        )
        return oldest

    def _shortest_retention_ms(self):
        flag = self.place.world.script.flags.get("history.retention", "86400s")
        default_ms = int(flag.removesuffix("s")) * 1000
        options = {version.state.options.retention_ms or default_ms for version in self.versions}
        return 0 if HISTORY_OFF in options else min(options)
