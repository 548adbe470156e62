"""The health checks of the etcd port, in the forms of etcd's /health, /readyz and /livez."""

import asyncio
from collections.abc import Callable, Collection

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.etcd import errors
from regatta.etcd.key_space import KeySpace

# The checks of each probe. A learner serves all requests here, so it is ready.
PROBES = {
    "/livez": ("serializable_read",),
    "/readyz": ("data_corruption", "serializable_read", "linearizable_read"),
}
CHECKS = {
    **PROBES,
    **{f"{probe}/{name}": (name,) for probe, names in PROBES.items() for name in names},
    "/readyz/non_learner": ("non_learner",),
}


class Health:
    """Runs the checks."""

    def __init__(self, space: KeySpace, is_learner: Callable[[], bool]) -> None:
        self._space, self._is_learner = space, is_learner

    async def probe(
        self, path: str, excluded: Collection[str], *, is_verbose: bool
    ) -> tuple[bool, str]:
        """Return whether the checks of a path in CHECKS pass, and the text of the response."""
        names = [name for name in CHECKS[path] if name not in excluded]
        problems = await asyncio.gather(*map(self._problem_of, names))
        lines = "".join(
            f"[-]{name} failed: {problem}\n" if problem else f"[+]{name} ok\n"
            for name, problem in zip(names, problems, strict=True)
        )
        if any(problems):
            return False, f"{lines}\n"
        return True, f"{lines if is_verbose else ''}ok\n"

    async def _problem_of(self, check: str) -> str:
        if check == "non_learner":
            return "not supported for learner" if self._is_learner() else ""
        if check == "data_corruption":
            is_damaged = self._space.name in self._space.engine.tables.damaged
            return "alarm activated: CORRUPT" if is_damaged else ""
        return await self.read_problem(serializable=check == "serializable_read")

    async def read_problem(self, *, serializable: bool) -> str:
        """Return why this node cannot serve a read now, or "" if it can."""
        try:
            async with asyncio.timeout(limits.read_timeout_s):
                if not (serializable or self._space.has_leader):
                    return "RAFT NO LEADER"
                await self._space.catch_up(serializable=serializable)
        except (RegattaError, TimeoutError) as error:
            return f"RANGE ERROR:{str(error) or errors.TIMED_OUT}"
        return ""
