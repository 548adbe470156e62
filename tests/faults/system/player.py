"""Plays a script."""

import asyncio
import traceback
from itertools import pairwise

from regatta.base import limits
from regatta_client import RegattaError
from tests.faults.system import runbook
from tests.faults.system.invariants import Invariant, Violation
from tests.faults.system.machines import TOPIC, Machines
from tests.faults.system.operations import OPERATIONS
from tests.faults.system.operations.members import repair_members
from tests.faults.system.operations.registry import (
    ANYWHERE,
    FOLLOWER,
    KEY_SPAN,
    Actor,
    Place,
    keys_in,
)
from tests.faults.system.operations.writes import produce
from tests.faults.system.reports import Report
from tests.faults.system.script import SETTLE, Script, Step, Value
from tests.faults.system.settling import settle, unread_records
from tests.faults.system.tree import Setup
from tests.faults.system.world import Refused, World

STEP_S_MAX = 20  # then the next step begins anyway
END_S_MAX = 200  # for all operations to end, once faults have stopped


def check_script(script: Script) -> None:
    """Raise ValueError for an unknown name, an invalid value, or an operation that cannot run."""
    known = {
        name: {"next": 0, "abandon": 0}
        | {key: values[0] for key, values in operation.choices.items()}
        for name, operation in OPERATIONS.items()
    }
    known |= {"setup": vars(Setup()), "limits": vars(limits), SETTLE.name: {}}
    for name, arguments in (
        Step("setup", script.setup),
        Step("limits", script.limits),
        *script.steps,
    ):
        if name not in known:
            raise ValueError(f"unknown operation {name}")
        if unknown := [argument for argument in arguments if argument not in known[name]]:
            raise ValueError(f"{name} has no argument {unknown[0]}")
        if name in OPERATIONS and (needs := OPERATIONS[name].needs) and not script.setup.get(needs):
            raise ValueError(f"{name} needs {needs} in the setup")
        for key, value in arguments.items():
            usual = OPERATIONS[name].choices.get(key, ()) if name in OPERATIONS else ()
            if not (value in usual or is_valid(key, value, known[name][key])):
                raise ValueError(f"{name} cannot have {key}={value}")


def is_valid(key: str, value: Value, default: object) -> bool:
    if isinstance(default, int | float):
        return not isinstance(value, str)
    if default in KEY_SPAN:
        return bool(keys_in(str(value)))
    return key != "at" or value in (*ANYWHERE, *FOLLOWER)


class Player:
    def __init__(self, script: Script) -> None:
        self._script = script
        self._report = Report(script)
        self._running: dict[asyncio.Task, Step] = {}
        self._previous = ""
        self.world: World

    def on_sighting(self, *arguments) -> None:
        self.world.observe(*arguments)

    def on_crash(self, text: str) -> None:
        kind = text.strip().splitlines()[-1].partition(":")[0]
        self.world.fail(Invariant.ROBUSTNESS.violation(f"unhandled {kind}", text))

    async def play(self, machines: Machines) -> Report:
        world = self.world = World(machines, self._script)
        await asyncio.wait(
            [world.spawn(self._play_steps()), world.failure], return_when=asyncio.FIRST_COMPLETED
        )
        if world.failure.done():
            error = world.failure.result()
            if not isinstance(error, Violation):
                error = Violation(
                    f"the test has raised {type(error).__name__}",
                    "".join(traceback.format_exception(error)),
                )
            self._report.summary, self._report.details = error.summary, error.details
        return self._report

    async def _play_steps(self) -> None:
        world = self.world
        for above, cluster in pairwise(world.clusters.values()):
            cluster.leader_urls = above.urls + above.leader_urls * world.setup.fallback
        for cluster in world.clusters.values():
            cluster.create()
        await asyncio.gather(
            *(repair_members(world, cluster) for cluster in world.clusters.values())
        )
        if world.is_local(world.setup.kafka, TOPIC):  # only if its cluster creates it as a follower
            await produce(Place(world, world.leader, 0, TOPIC), "a0-a0", tombstones=0)
            await world.until(
                Invariant.EFFECTS, "a topic is not consumed", lambda: unread_records(world)
            )
        await runbook.repair_roles(world)
        for number, step in enumerate((*self._script.steps, SETTLE), 1):
            world.machines.trace(f"step {number}: {step}")
            self._report.step_count = number
            if step == SETTLE:
                await self._settle()
            else:
                await self._begin(number, step)

    async def _settle(self) -> None:
        for cluster in self.world.clusters.values():  # an abandoned step may have added a member
            async with cluster.maintenance:
                cluster.start(*cluster.nodes)
        if self._running:
            await asyncio.wait(self._running, timeout=END_S_MAX)
        for step in self._running.values():
            raise Invariant.ROBUSTNESS.violation(f"{step.name} never ends", step)
        self._previous = ""
        await settle(self.world)

    async def _begin(self, number: int, step: Step) -> None:
        coverage, running = self._report.coverage, [one.name for one in self._running.values()]
        coverage.overlapped.update((name, step.name) for name in running)
        if self._previous and self._previous not in running:
            coverage.followed[self._previous, step.name] += 1
        self._previous = step.name
        task = self.world.spawn(self._run(number, step))
        self._running[task] = step
        task.add_done_callback(self._running.pop)
        await asyncio.wait([task], timeout=step.arguments.get("next", STEP_S_MAX))

    async def _run(self, number: int, step: Step) -> None:
        world, operation, coverage = self.world, OPERATIONS[step.name], self._report.coverage
        arguments = {name: values[0] for name, values in operation.choices.items()} | step.arguments
        arguments.pop("next", None)
        table = arguments.pop("table", "")
        place = Place(
            world, world.cluster(arguments.pop("at"), table), arguments.pop("node"), table
        )
        coverage.begun[step.name] += 1
        coverage.operator_actions += operation.actor is Actor.OPERATOR
        try:
            async with asyncio.timeout(arguments.pop("abandon", None)):
                await operation.run(place, **arguments)
        except TimeoutError:
            world.machines.trace(f"step {number} is abandoned")
        except (RegattaError, Refused) as error:
            world.machines.trace(
                f"step {number} has failed: {error} {getattr(error, 'outcome', '')}"
            )
            Invariant.ROBUSTNESS.check(
                getattr(error, "code", "") not in ("INTERNAL", "DATA_LOSS"),
                f"{step.name} gets an internal error",
                step,
                error,
            )
        else:
            world.machines.trace(f"step {number} has succeeded")
            coverage.succeeded[step.name] += 1
