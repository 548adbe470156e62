"""A leader cluster and a follower cluster with one table."""

from regatta_client import Client
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, content, problem_of, wait_until_equal


class Two:
    """A core, and a follower cluster that has replicated its table."""

    def __init__(self, site: Site) -> None:
        self.site, self.core = site, site.node("core")
        self.follower = site.node("follower", "--raft.compare-interval=0.5s", leaders=(self.core,))
        site.start(self.core, self.follower)
        self.here = site.client(self.follower)
        self.write("first")
        wait_until_equal(self.there(), self.here, "table")

    def there(self) -> Client:
        """Return a new client for the core, which may have been restarted."""
        client = self.site.client(self.core)
        wait_until(lambda: not problem_of(client), "the core")
        return client

    def write(self, *keys: str) -> None:
        table = self.there().table("table")
        for key in keys:
            table.put(key, "1")

    def keys(self) -> list[bytes]:
        wait_until(lambda: content(self.here, "table"), "the follower")
        return list(self.here.table("table").keys())
