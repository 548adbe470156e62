"""`regatta hash`."""

import pytest

from regatta.cli.exits import SUCCESS
from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_hash_changes_after_write(user: User, table: str) -> None:
    first, again = (user.run("hash", table, "--token=sesame").out for _ in range(2))
    assert first == again
    assert user.run("put", table, "a", "2").code == SUCCESS
    assert user.run("hash", table, "--token=sesame").out != first
