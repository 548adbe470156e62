"""A follower cluster gets the tables it may read, and forwards writes with its own permissions."""

import pytest

from regatta_client import PermissionDenied
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.replication.clusters import (
    Site,
    content,
    wait_for_problem,
    wait_for_state,
    wait_until_equal,
)

pytestmark = pytest.mark.long


def test_follower_replicates_only_fully_readable_tables(site: Site) -> None:
    def grant(*grants: dict[str, object]) -> str:
        subjects = {"region": files.subject(list(grants), "region")} if grants else {}
        subjects["operator"] = files.subject(files.GRANTS["operator"], "operator")
        return str(files.write(site.directory / "rights.yaml", subjects))

    part = {"rights": "read", "table": "secret", "key-prefix": "k"}
    core = site.node("core", f"--api.access-filename={grant()}")
    follower = site.node("follower", "--replication.token=region", leaders=(core,))
    site.start(core, follower)
    there, here = site.client(core, token="operator"), site.client(follower)
    for name in "open 1", "open 2", "secret":
        there.table(name).put("key", "1")
    wait_for_problem(here, "Invalid token")
    grant({"rights": "read", "table-prefix": "open"}, part)
    for name in "open 1", "open 2":
        wait_until_equal(there, here, name)
    assert [table.name for table in here.replication().tables] == ["open 1", "open 2"]
    with pytest.raises(PermissionDenied, match=r"^leader error: .* region may not write"):
        here.table("open 1").put("key", "2")
    grant({"rights": "read", "table": "open 1"}, {"rights": "read", "table": "secret"})
    wait_for_state(here, "open 2", "grants no permission")
    there.table("open 2").put("key", "2")
    wait_until(lambda: content(here, "secret"), "the newly permitted table")
    assert here.table("open 2")["key"] == b"1"
