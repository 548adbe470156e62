"""Backups, restores and migrations, through the real commands."""

import asyncio
import json
from dataclasses import dataclass, field
from pathlib import Path

from tests.faults.system import model
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Window, now_ms
from tests.faults.system.operations import etcd, rpc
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

MAINTENANCE = "maintenance.v1.Maintenance"
LOCATION = "own", "own", "own", "shared"


@dataclass
class Location:
    """A directory with backups."""

    path: Path
    names: dict[str, None] = field(default_factory=dict)  # of all its backups, oldest first
    begun_count: int = 0  # of runs
    ended_count: int = 0

    def note_newest(self) -> str:
        manifest = self.path / "manifest.json"
        name = json.loads(manifest.read_text())["name"] if manifest.exists() else ""
        self.names[name] = None
        return name


@dataclass(eq=False)
class Point:
    """What a successful run has saved of a table."""

    location: Location
    backup: str
    run: int  # 0 if others have overlapped with it
    table: str
    states: list[State]  # one of them
    options: list[Options]
    was_restored_after: int = -1  # this number of runs

    @property
    def is_newest(self) -> bool:
        return self.run == self.location.begun_count

    def arguments(self) -> list[object]:
        to = [] if self.is_newest else [f"--to={self.states[0].revision}"]
        return [self.location.path, f"--table={self.table}", "--yes", *to]


class Backups:
    def __init__(self) -> None:
        self.locations: dict[str, Location] = {}
        self.points: list[Point] = []  # that retention has not removed
        self.migrating = asyncio.Lock()

    def location(self, place, into) -> Location:
        name = place.cluster.name if into == "own" else into
        return self.locations.setdefault(
            name, Location(place.world.machines.directory / f"backups-{name}")
        )

    def apply_retention(self, location, keep, table) -> None:
        """Forget the points that a full backup may remove."""
        kept = list(location.names)[::-1][: keep - 1]
        self.points = [
            one
            for one in self.points
            if one.location is not location or (one.table != table if table else one.backup in kept)
        ]


@operation(
    Actor.OPERATOR,
    f"{MAINTENANCE}/PrepareBackup",
    f"{MAINTENANCE}/RecordBackup",
    weight=3,
    table=TABLE,
    into=LOCATION,
    keep=(0, 0, 0, 0, 1, 2),
    one_table=(0, 0, 0, 0, 0, 1),
)
async def backup(place, into, keep, one_table):
    """Add an increment, or take a full backup and *keep* that many."""
    world, backups = place.world, place.world.part(Backups)
    location = backups.location(place, into)
    windows = {table: Window(world.ledger, table) for table in world.tables}
    flags = [f"--keep={keep}" if keep else "--incremental", *[f"--table={place.table}"] * one_table]
    location.begun_count += 1
    run = location.begun_count * (location.begun_count == location.ended_count + 1)
    try:
        done = await place.command("backup", location.path, "--json", *flags)
    finally:
        if keep:
            backups.apply_retention(location, keep, place.table * one_table)
        name = location.note_newest()
        location.ended_count += 1
    saved = {
        one["table"]: one["index"]
        for one in map(json.loads, done.output.splitlines())
        if one["event"] == "table"
    }
    for table, window in windows.items():
        entries = window.entries(place.cluster.name)
        if table in saved:
            states = [
                one.state
                for one in entries
                if saved[table] in (one.position[1], one.state.revision) and one.state.exists
            ]
            Invariant.BACKUPS.check(
                states,
                "a backup has a stale state",
                table,
                saved,
                *(f"{one.position} {one.state}" for one in entries),
            )
            backups.points.append(
                Point(location, name, run, table, states, [one.state.options for one in entries])
            )
        elif not one_table:
            Invariant.BACKUPS.check(
                not all(one.state.exists for one in entries), "a backup lacks a table", table
            )


def restoring(world, point):
    """Return the effect of a restore that begins now."""
    is_newest, versions = point.is_newest, world.ledger.versions[point.table]

    def effect(change):
        if point.is_newest:
            return any(model.restoring(one.records, point.options)(change) for one in point.states)
        # After a lost disk a revision is ambiguous, and a concurrent run may add any state.
        found = versions if is_newest else world.ledger.at(point.table, point.states[0].revision)
        options = [Options(), *(one.state.options for one in versions)]
        return any(
            model.restoring(state.records, options)(change)
            for state in [*point.states, *(one.state for one in found)]
        )

    return effect


async def check_restorable(world, point):
    """Restore a point in the spare cluster."""
    spare, name, location = await world.spare(), f"copy-{world.number()}", point.location
    if point not in world.part(Backups).points:
        return
    effect, runs, what = (
        restoring(world, point),
        location.ended_count,
        f"{point.arguments()}: {point.states[0]}",
    )
    try:
        await world.command("restore", *point.arguments(), f"--as={name}", at=spare)
    except Refused as error:
        Invariant.BACKUPS.check(
            location.begun_count > runs, "a backup cannot be restored", what, error
        )
        raise
    restored = world.first_spare_states[name]
    Invariant.BACKUPS.check(
        effect(model.Change(State(), restored, 0, now_ms())),
        "a backup restores a wrong state",
        what,
        restored,
    )
    point.was_restored_after = runs
    async with world.client(spare) as client:
        await client.tables.delete(name)


@operation(Actor.OPERATOR, into=LOCATION, compare=YES_OR_NO)
async def verify(place, into, compare):
    """Verify the files, and restore the newest point."""
    world, backups = place.world, place.world.part(Backups)
    if not backups.points:
        raise Refused("there is no backup")
    own = [one for one in backups.points if one.location is backups.location(place, into)]
    point = (own or backups.points)[-1]
    runs = point.location.ended_count
    try:
        await world.command("backup", "--verify", point.location.path)
    except Refused as error:
        Invariant.BACKUPS.check(
            point.location.begun_count > runs, "a backup fails its verification", error
        )
        raise
    await check_restorable(world, point)
    if compare:
        await place.command("backup", "--verify", point.location.path)


@operation(
    Actor.OPERATOR,
    f"{MAINTENANCE}/Restore",
    weight=2,
    at=LEADER,
    table=TABLE,
    back=(0, 0, 1, 3),
    give_up=(*[0] * 7, 1),
)
async def restore(place, back, give_up):
    """Restore a point of the same table, or else one of another table."""
    if not place.world.part(Backups).points:
        await backup(place, "own", 0, 0)
    points = place.world.part(Backups).points
    if not points:
        raise Refused("there is no table")
    point = ([one for one in points if one.table == place.table] or points)[-1 - back :][0]
    arguments = [*point.arguments(), *[f"--as={place.table}"] * (point.table != place.table)]
    if give_up:
        await place.command("restore", *arguments, "--give-up")
        return
    place.world.allow("the end of displaced locks", place.table, model.revoking_any)
    with place.attempt(f"restore {point.states[0]}", restoring(place.world, point), repeats=True):
        await place.command("restore", *arguments)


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
        with place.attempt(
            "migrate", model.restoring(world.spare_table(place.table).records, [Options()])
        ):
            await place.command("migrate-etcd", f"http://{source}", "--yes")
