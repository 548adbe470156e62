"""`regatta scan`: key selection."""

import pytest

from tests.integration.cli.user import User

pytestmark = pytest.mark.long


def test_scan_selects_keys_by_prefix_range_and_limit(user: User, table: str) -> None:
    def scan(*arguments: str) -> str:
        return user.run("scan", table, *arguments).out.decode()

    assert scan() == "a\t1\nab\t2\nb\t3\n"
    assert scan("--prefix=a", "--keys") == "a\nab\n"
    assert scan("--from=ab", "--to=b") == "ab\t2\n"
    assert scan("--from=ab", "--count") == "2\n"
    assert scan("--count", "--limit=1") == "1\n"
    assert scan("--limit=2", "-o", "raw0") == "1\0002\0"
    assert scan("--keys", "-o", "raw") == "aabb"
    assert scan("--prefix=c") == ""
