"""Runs coroutine tests: on virtual time if they use `frozen_time`, and otherwise on uvloop."""

import asyncio
import inspect

import pytest
import uvloop

from testing import virtual_time
from testing.waiting import TIMEOUT_S


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a coroutine function; leave others to pytest."""
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    names = inspect.signature(pyfuncitem.obj).parameters
    arguments = {name: pyfuncitem.funcargs[name] for name in names}
    run = virtual_time.run if "frozen_time" in pyfuncitem.fixturenames else uvloop.run
    run(asyncio.wait_for(pyfuncitem.obj(**arguments), TIMEOUT_S))
    return True
