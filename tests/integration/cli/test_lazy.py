"""Modules that are loaded when they are used."""

import pytest

from regatta.cli.exits import SUCCESS
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_a_module_that_was_put_off_is_there_when_it_is_used(user: User) -> None:
    (user.home / "script.py").write_text("""
from regatta.cli.client.connection import UNUSED
from regatta.cli.client.lazy import import_lazily
import_lazily(*UNUSED)
import asyncio, grpc, sys
print("asyncio.base_events" in sys.modules)
print(asyncio.run(asyncio.sleep(0, "done")), grpc.aio.insecure_channel.__name__)
import asyncio.events
""")
    assert user.shell("python script.py") == (SUCCESS, b"False\ndone insecure_channel\n", "")
