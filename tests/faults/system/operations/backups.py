"""Backups, restores and migrations, through the real commands."""

import asyncio
import json
import random
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime

from tests.faults.system import model
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import now_ms
from tests.faults.system.operations import etcd, rpc
from tests.faults.system.operations.backup_locations import Chain, Location, Point
from tests.faults.system.operations.registry import (
    KEY_SPAN,
    LEADER,
    TABLE,
    YES_OR_NO,
    Actor,
    keys_in,
    operation,
)
from tests.faults.system.states import Options, State
from tests.faults.system.world import Refused

LOCATION = "own", "own", "own", "shared"
WAYS = "end", "inside", "time"  # of naming a restore point
RECHECKED = 0.1  # the share of known states that each settling restores again


class Backups:
    def __init__(self) -> None:
        self.locations: dict[str, Location] = {}
        self.migrating = asyncio.Lock()

    @property
    def points(self) -> list[Point]:
        """The points that retention has not removed, oldest first."""
        chains = [
            chain for location in self.locations.values() for chain in location.chains.values()
        ]
        return sorted(
            (point for chain in chains for point in chain.points), key=lambda one: one.taken_ms
        )

    def location(self, place, into) -> Location:
        name = place.cluster.name if into == "own" else into
        path = place.world.machines.directory / f"backups-{name}"
        return self.locations.setdefault(name, Location(place.world, path))


class Selection:
    """The arguments of a restore that begins now, and what they stand for."""

    def __init__(self, point: Point, way: str = "end") -> None:
        self._point, chain, location = point, point.chain, point.location
        self._known = location.chains_of(chain.table)
        self._point_counts = {one: len(one.points) for one in self._known}
        self._revision = self._time_ms = 0
        rivals = [one for one in self._known if one.backup == chain.backup]
        rivals = rivals[rivals.index(chain) + 1 :]
        if way == "inside" and point.inner_revisions():
            self._revision = random.choice(point.inner_revisions())
        elif rivals or point is not chain.points[-1]:
            self._revision = point.revision
        to = self._revision
        if way == "time" or any(map(self._covers, rivals)):  # a lost disk repeats revisions
            self._revision, self._time_ms = 0, point.taken_ms
            to = datetime.fromtimestamp(point.taken_ms / 1000, UTC).isoformat()
        self.arguments = [str(location.folder(chain)), f"--table={chain.table}", "--yes"]
        self.arguments += [f"--to={to}"] * bool(to)

    def _covers(self, chain: Chain) -> bool:
        return chain.points[0].revision <= self._revision <= chain.points[-1].revision

    def candidates(self) -> Iterator[model.Saved]:
        """Yield what may be restored. The command may see the points of concurrent runs."""
        own = self._point.chain
        self._known += [
            one for one in self._point.location.chains_of(own.table) if one not in self._known
        ]
        for chain in (one for one in self._known if one is own or one not in self._point_counts):
            for last in chain.points[self._point_counts.get(chain, 1) - 1 :]:
                for version, times_ms in self._versions_in(chain, last):
                    yield model.Saved(version.state.records, last.options, times_ms)

    def _versions_in(self, chain: Chain, last: Point) -> Iterator[tuple]:
        """Yield versions, each with the bounds of the time at which its TTLs are measured."""
        lineage = list(last.version.lineage())
        if self._time_ms:  # a change that was under way may be included
            ends = [
                point.version.state.revision
                for point in chain.points
                if point.taken_ms <= self._time_ms
            ]
            for version in (
                ancestor
                for ancestor in reversed(lineage)
                if ends and ancestor.state.revision >= ends[-1]
            ):
                if asked_ms(version) > self._time_ms + model.CLOCK_ERROR_MS:
                    break
                yield version, (self._time_ms, self._time_ms)
        elif not self._revision:
            yield last.version, (last.taken_ms, last.taken_ms)
        elif self._covers(chain):
            earlier = [
                ancestor for ancestor in lineage if ancestor.state.revision <= self._revision
            ]
            taken_ms = [
                point.taken_ms for point in chain.points if point.revision <= self._revision
            ]
            writes = [one for one in earlier if one.state[:2] != one.before[:2]]  # not of options
            written_ms = next(filter(None, map(asked_ms, writes)))
            yield earlier[0], (written_ms, max(earlier[0].time_ms, *taken_ms))

    def effect(self, change: model.Change) -> bool:
        return any(model.restoring(candidate)(change) for candidate in self.candidates())

    def __str__(self) -> str:
        return f"{' '.join(self.arguments)} of {self._point.version.state}"


def asked_ms(version) -> int:
    return min((cause.asked_ms for cause in version.causes), default=0)


def events_in(output: str, kind: str) -> dict[str, dict]:
    """Return some lines of a command's output, by table."""
    return {
        one["table"]: one for one in map(json.loads, output.splitlines()) if one["event"] == kind
    }


@operation(
    Actor.OPERATOR,
    weight=3,
    table=TABLE,
    into=LOCATION,
    keep=(0, 0, 0, 0, 1, 2),
    one_table=(0, 0, 0, 0, 0, 1),
)
async def backup(place, into="own", keep=0, one_table=0):
    """Add an increment, or take a full backup and *keep* that many."""
    location = place.world.part(Backups).location(place, into)
    flags = [f"--keep={keep}" if keep else "--incremental", *[f"--table={place.table}"] * one_table]
    async with location.running(place.cluster.name, keep) as run:
        done = await place.command("backup", location.path, "--json", *flags)
    counts = {table: one["pairs"] for table, one in events_in(done.output, "table").items()}
    for table, window in run.windows.items():
        if table in counts:
            point = location.chains_of(table)[-1].points[-1]
            Invariant.BACKUPS.check(
                point.version in [entry.version for entry in window.entries(run.cluster)]
                and counts[table] == len(point.version.state.records),
                "a backup differs from its report",
                *(done.output, point.version.state),
            )
        elif not one_table:
            has_existed = all(state.exists for state in window.states(run.cluster))
            Invariant.BACKUPS.check(not has_existed, "a backup lacks a table", table)


@contextmanager
def succeeding(location, summary, *details):
    """The command in the block must succeed, unless a concurrent run changes its files."""
    runs = location.ended_count
    try:
        yield
    except Refused as error:
        Invariant.BACKUPS.check(location.begun_count > runs, summary, *details, error)
        raise


async def check_restorable(world, point, way=""):
    """Restore a point in the spare cluster: at first its end, and later in any way."""
    spare, name, location = await world.spare(), f"copy-{world.number()}", point.location
    if point not in world.part(Backups).points:
        return
    is_repeated = (
        point is not [one for one in point.chain.points if one.revision == point.revision][-1]
    )
    if not way and (is_repeated or point.was_restored_after >= 0) and random.random() > RECHECKED:
        return
    way = way or ("end" if point.was_restored_after < 0 else random.choice(WAYS))
    selection, runs, begun_ms = Selection(point, way), location.ended_count, now_ms()
    with succeeding(location, "a backup cannot be restored", selection):
        await world.command("restore", *selection.arguments, f"--as={name}", at=spare)
    restored = world.first_spare_states[name]
    Invariant.BACKUPS.check(
        selection.effect(model.Change(State(), restored, begun_ms, now_ms())),
        "a backup restores a wrong state",
        *(selection, restored),
    )
    if way == "end" or point.was_restored_after >= 0:
        point.was_restored_after = runs
    async with world.client(spare) as client:
        await client.tables.delete(name)


async def choose_point(place, back, location=None):
    """Return a point, if possible of the step's table and at a *location*."""
    if not place.world.part(Backups).points:
        await backup(place)
    points = sorted(
        place.world.part(Backups).points,
        key=lambda point: (point.chain.table == place.table, point.location is location),
    )
    if not points:
        raise Refused("there is no table")
    return points[-1 - back :][0]


@operation(Actor.OPERATOR, table=TABLE, into=LOCATION, way=WAYS, compare=YES_OR_NO)
async def verify(place, into, way, compare):
    """Verify the files, restore the newest point, and *compare* the backup with a cluster."""
    point = await choose_point(place, 0, place.world.part(Backups).location(place, into))
    with succeeding(point.location, "a backup fails its verification"):
        await place.world.command("backup", "--verify", point.location.path)
    await check_restorable(place.world, point, way)
    if compare:
        async with point.location.lock:
            await check_comparison(place, point.location)


async def check_comparison(place, location):
    """A table can only differ from its backup if two states have had the backup's revision."""
    world, addresses = place.world, ",".join(node.host.url for node in place.cluster.nodes)
    arguments = ["backup", "--verify", str(location.path), "--json", f"--address={addresses}"]
    done = await world.machines.command(arguments)
    for table, event in events_in(done.output, "failed").items():
        states = [one.state for one in world.ledger.at(table, event["revision"])]
        if not world.ledger.lost_disk_count:
            states = [state for state in states if state.revision == event["revision"]]
        Invariant.BACKUPS.check(
            any(state.values() != states[0].values() for state in states),
            "a verification reports a false difference",
            *(event, *states),
        )


@contextmanager
def restoring(world, table, selection):
    """Announce a restore. The command repeats it if a response is lost."""

    def sets_options(change):
        return any(
            model.inheriting(candidate.options)(change) for candidate in selection.candidates()
        )

    world.allow("the end of displaced locks", table, model.revoking_any)
    options = world.allow("the options of a backup", table, sets_options)
    with world.attempt(f"restore {selection}", table, selection.effect, repeats=True) as attempt:
        yield attempt
    world.ledger.end(options)


@operation(
    Actor.OPERATOR,
    weight=2,
    at=LEADER,
    table=TABLE,
    back=(0, 0, 1, 3),
    way=WAYS,
    give_up=(*[0] * 7, 1),
)
async def restore(place, back, way, give_up):
    """Restore a point of the same table, or else one of another table."""
    point = await choose_point(place, back)
    selection = Selection(point, way)
    arguments = selection.arguments + [f"--as={place.table}"] * (point.chain.table != place.table)
    if give_up:
        await place.command("restore", *arguments, "--give-up")
        return
    with restoring(place.world, place.table, selection) as attempt:
        done = await place.command("restore", *arguments, "--json")
        event = events_in(done.output, "table")[place.table]
        attempt.confirm(event["index"], lambda change: len(change.after.records) == event["pairs"])


@operation(Actor.OPERATOR, at=LEADER)
async def restore_all(place):
    """Restore all tables of the cluster's newest backup."""
    location = place.world.part(Backups).location(place, "own")
    if not location.chains:
        await backup(place)
    async with location.lock:
        with ExitStack() as stack:
            for chain in location.newest_chains():
                selection = Selection(chain.points[-1])
                stack.enter_context(restoring(place.world, chain.table, selection))
            await place.command("restore", location.path, "--yes")


@etcd.etcd_operation(actor=Actor.OPERATOR, at=LEADER, keys=KEY_SPAN)
async def migrate(place, keys):
    """Migrate from the spare cluster's etcd port. Every second key has a lease."""
    world, lease = place.world, 100 + place.world.number()
    source = (await world.spare()).hosts[0].etcd.public
    async with world.part(Backups).migrating:
        await world.retry(
            "the source of a migration fails",
            lambda: rpc.call(source, f"{etcd.LEASE}/LeaseGrant", ID=lease, TTL=86_400),
        )
        puts = [
            {"request_put": {"key": key, "value": world.value(), "lease": key[-1] % 2 * lease}}
            for key in keys_in(keys)
        ]
        await rpc.call(source, f"{etcd.KV}/Txn", success=puts)
        world.allow("the end of displaced locks", place.table, model.revoking_any)
        saved = model.Saved(world.spare_table(place.table).records, [Options()], (0, 2**63))
        with place.attempt("migrate", model.restoring(saved)):
            await place.command("migrate-etcd", f"http://{source}", "--yes")
