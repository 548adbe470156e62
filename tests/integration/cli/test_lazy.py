"""Lazy module imports."""

import pytest

from regatta.cli.exits import SUCCESS
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_lazy_module_is_imported_on_first_use(user: User) -> None:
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
