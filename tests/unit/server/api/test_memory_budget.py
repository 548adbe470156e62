import asyncio

import pytest

from regatta.base import limits
from regatta.base.errors import ResourceExhausted
from regatta.server.api.memory_budget import MemoryBudget, waiting_bytes_max


class Open:
    """An output that is always writable."""

    writable = True

    async def until_writable(self) -> None:
        return


class Gate:
    """An output that is writable only while it is open."""

    def __init__(self) -> None:
        self.opened = asyncio.Event()

    @property
    def writable(self) -> bool:
        return self.opened.is_set()

    async def until_writable(self) -> None:
        await self.opened.wait()


async def settle() -> None:
    for _ in range(10):
        await asyncio.sleep(0)


class Makers:
    """Calls that each reserve memory for a response, and hold it until they are released."""

    def __init__(self, budget: MemoryBudget) -> None:
        self.budget = budget
        self.inside: list[str] = []
        self.release = {}
        self.tasks = {}

    def start(self, name: str, response_bytes: int, output=None, request_bytes: int = 0) -> None:
        self.release[name] = asyncio.Event()
        make = self._make(name, response_bytes, output or Open(), request_bytes)
        self.tasks[name] = asyncio.create_task(make)

    async def _make(self, name, response_bytes, output, request_bytes) -> None:
        async with self.budget.reserve(response_bytes, request_bytes, output):
            self.inside.append(name)
            await self.release[name].wait()
            self.inside.remove(name)


async def test_responses_are_built_concurrently_only_while_they_fit():
    makers = Makers(MemoryBudget(10))
    for name in "abcd":
        makers.start(name, 4)
    await settle()
    assert makers.inside == ["a", "b"]
    makers.release["b"].set()
    await settle()
    assert makers.inside == ["a", "c"]


async def test_large_response_is_not_overtaken_by_small_ones():
    makers = Makers(MemoryBudget(10))
    makers.start("a", 4)
    makers.start("large", 8)
    makers.start("small", 1)
    await settle()
    assert makers.inside == ["a"]
    makers.release["a"].set()
    await settle()
    assert makers.inside == ["large", "small"]


async def test_response_larger_than_budget_runs_alone():
    makers = Makers(MemoryBudget(10))
    makers.start("huge", 100)
    makers.start("next", 1)
    await settle()
    assert makers.inside == ["huge"]
    makers.release["huge"].set()
    await settle()
    assert makers.inside == ["next"]


async def test_call_with_full_output_waits_without_blocking_others():
    makers, gate = Makers(MemoryBudget(10)), Gate()
    makers.start("stuck", 10, gate)
    makers.start("other", 10)
    await settle()
    assert makers.inside == ["other"]
    makers.release["other"].set()
    gate.opened.set()
    await settle()
    assert makers.inside == ["stuck"]


async def test_call_yields_its_turn_if_output_fills_while_waiting():
    makers, gate = Makers(MemoryBudget(10)), Gate()
    gate.opened.set()
    makers.start("first", 10)
    await settle()
    makers.start("stuck", 10, gate)
    await settle()
    makers.start("last", 10)
    await settle()
    gate.opened.clear()
    makers.release["first"].set()
    await settle()
    assert makers.inside == ["last"]


async def test_call_cancelled_during_release_does_not_affect_others():
    makers = Makers(MemoryBudget(10))
    for name in ("first", "second", "third"):
        makers.start(name, 10)
    await settle()
    makers.release["first"].set()
    makers.tasks["second"].cancel()  # after the first call was released, but before it has run
    await settle()
    assert makers.inside == ["third"]
    assert makers.tasks["first"].done()
    assert makers.tasks["first"].exception() is None
    assert makers.tasks["second"].cancelled()


async def test_cancelled_calls_release_their_memory():
    makers = Makers(MemoryBudget(10))
    for name in ("inside", "waiting", "last"):
        makers.start(name, 10)
    await settle()
    makers.tasks["waiting"].cancel()
    makers.tasks["inside"].cancel()
    await settle()
    assert makers.inside == ["inside", "last"]  # cancelled before it could remove itself
    makers.release["last"].set()
    await settle()
    makers.start("again", 10)
    await settle()
    assert makers.inside[-1] == "again"


async def test_call_cancelled_just_after_grant_returns_memory():
    makers = Makers(MemoryBudget(10))
    for name in ("first", "second", "third"):
        makers.start(name, 10)
    await settle()
    makers.release["first"].set()
    await asyncio.sleep(0)  # the first leaves; the second gets the memory but has not run yet
    makers.tasks["second"].cancel()
    await settle()
    assert makers.inside == ["third"]


async def test_waiting_requests_are_limited_in_bytes():
    makers = Makers(MemoryBudget(10))
    makers.start("first", 10)
    await settle()
    accepted = waiting_bytes_max // limits.request_bytes_max
    for number in range(accepted):
        makers.start(f"{number}", 10, request_bytes=limits.request_bytes_max)
    await settle()
    makers.start("one too many", 10, request_bytes=1)
    await settle()
    with pytest.raises(ResourceExhausted):
        await makers.tasks["one too many"]
    assert makers.inside == ["first"]
