"""What the backups in a directory must restore.

The manifests only tell how the runs are divided into chains, and which revision and time each run
claims. The contents come from the ledger.
"""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from tests.faults.system import model
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Version, Window, now_ms
from tests.faults.system.states import Options
from tests.faults.system.world import World


class Run(NamedTuple):
    cluster: str
    begun_ms: int
    windows: dict[str, Window]  # by table


@dataclass(eq=False)
class Chain:
    """A full backup of a table, and its increments."""

    backup: str
    table: str
    cluster: str
    points: list["Point"] = field(default_factory=list)  # oldest first


@dataclass(eq=False)
class Point:
    """What a run has saved of a table."""

    location: "Location"
    chain: Chain
    revision: int
    taken_ms: int
    version: Version
    options: list[Options]  # one of them: a follower's options have no revision
    was_restored_after: int = -1  # this number of runs

    def inner_revisions(self) -> list[int]:
        """Return the revisions of the changes that the run has added, and those before them."""
        earlier = (point.revision for point in self.chain.points if point.revision < self.revision)
        begin = max(earlier, default=self.revision)
        changes = [
            ancestor.state.revision for ancestor in self.version.lineage() if ancestor.causes
        ]
        return sorted({change - back for change in changes if change > begin for back in (0, 1)})


class Location:
    """A directory with backups."""

    def __init__(self, world: World, path: Path) -> None:
        self.path, self._world = path, world
        self.chains: dict[tuple, Chain] = {}  # oldest first
        self.lock = asyncio.Lock()  # a second run would fail at once
        self.begun_count = self.ended_count = 0  # of runs
        self._run: Run | None = None

    def folder(self, chain: Chain) -> Path:
        moved = self.path / chain.backup
        return moved if (moved / "manifest.json").exists() else self.path

    def chains_of(self, table: str) -> list[Chain]:
        self.note_points()
        return [chain for chain in self.chains.values() if chain.table == table]

    def newest_chains(self) -> list[Chain]:
        """Return the chains that a restore without arguments uses."""
        return [self.chains[key] for key in self._listed("manifest.json")]

    @asynccontextmanager
    async def running(self, cluster: str, keep: int) -> AsyncIterator[Run]:
        """Check what the run in the block adds and removes, whether it succeeds or not."""
        async with self.lock:
            self._world.machines.collect_sightings()
            windows = {table: Window(self._world.ledger, table) for table in self._world.tables}
            self._run = Run(cluster, now_ms(), windows)
            self.begun_count += 1
            try:
                yield self._run
            finally:
                self._world.machines.collect_sightings()
                self.note_points()
                self._note_removals(cluster, keep)
                self._run = None
                self.ended_count += 1

    def _manifests(self, pattern: str) -> list[dict]:
        return [json.loads(path.read_text()) for path in self.path.glob(pattern)]

    def _listed(self, pattern: str, *, or_ended: bool = False) -> dict[tuple, dict]:
        """Return the entries of some manifests, by what identifies their chains."""
        return {
            (manifest["name"], entry["name"], entry["ends"][0]["taken_ms"]): entry
            for manifest in self._manifests(pattern)
            for entry in manifest["tables"] + [one["table"] for one in manifest["ended"]] * or_ended
        }

    def note_points(self) -> None:
        """Add what the present run has stored so far."""
        for key, entry in self._listed("manifest.json").items() if self._run else ():
            chain = self.chains.setdefault(key, Chain(*key[:2], self._run.cluster))
            claim = entry["ends"][-1]["revision"], entry["taken_ms"]
            if claim not in [(point.revision, point.taken_ms) for point in chain.points]:
                chain.points.append(self._checked_point(chain, *claim))

    def _checked_point(self, chain: Chain, revision: int, taken_ms: int) -> Point:
        entries = self._run.windows[chain.table].entries(self._run.cluster)
        found = [
            entry for entry in entries if entry.state.exists and entry.state.revision == revision
        ]
        Invariant.BACKUPS.check(
            found and model.is_between(self._run.begun_ms, taken_ms, now_ms()),
            "a backup has a stale state",
            f"table {chain.table} at revision {revision} and time {taken_ms}",
            *dict.fromkeys(str(other.state) for other in entries),
        )
        unsaved = [Options()] * bool(self._world.setup.release)
        options = [one.state.options for one in found] + unsaved
        # A cluster that goes back to a copy of its directories may use the revision again.
        taken = [one for one in found if one.version.time_ms <= taken_ms] or found
        return Point(self, chain, revision, taken_ms, taken[-1].version, options)

    def _note_removals(self, cluster: str, keep: int) -> None:
        """A chain may only give way to *keep* newer backups or chains of the same cluster."""
        listed, newer = self._listed("**/manifest.json", or_ended=True), []
        manifests = self._manifests("**/manifest.json")
        without_tables = {manifest["name"] for manifest in manifests if not manifest["tables"]}
        for key, chain in reversed(list(self.chains.items())):
            if key in listed:
                newer += [chain] * (chain.cluster == cluster)
                continue
            backups = {one.backup for one in newer} - {chain.backup}
            if not chain.points[-1].version.state.records:  # backups without tables count, too
                backups |= {name for name in without_tables if name > chain.backup}
            count = max(len(backups), sum(one.table == chain.table for one in newer))
            Invariant.BACKUPS.check(
                chain.cluster == cluster and 0 < keep <= count,
                "a run has removed a restore point",
                f"table {chain.table} of {chain.cluster} in {chain.backup}",
            )
            del self.chains[key]
