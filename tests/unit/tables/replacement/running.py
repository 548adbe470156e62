"""Runs a test coroutine on a new engine, on virtual time."""

import functools
import inspect

from testing import virtual_time
from tests.unit.cluster.replica.nodes import engine_in


def on_engine(test):
    """Decorate an asynchronous test whose first parameter is the engine."""

    @functools.wraps(test)
    def run(tmp_path, **fixtures):
        async def main():
            async with engine_in(tmp_path) as engine:
                await test(engine, **fixtures)

        virtual_time.run(main())

    engine, *others = inspect.signature(test).parameters.values()
    run.__signature__ = inspect.Signature([engine.replace(name="tmp_path"), *others])
    return run
