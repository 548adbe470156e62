"""Starts nodes and follower clusters that serve etcd's API."""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from regatta_client import Table
from testing.daemon import Certificate, Daemon
from testing.etcd import Client, Metadata, add_etcd_port, etcd_client
from testing.nodes import make_nodes
from testing.waiting import TIMEOUT_S
from tests.integration.replication.clusters import Site

TABLE = "etcd"


class EtcdSite(Site):
    """Creates nodes with an etcd port and their clients, and cleans them up."""

    def node(self, name: str, *flags: str, leaders: tuple[Daemon, ...] = ()) -> Daemon:
        """Return a new node without starting it."""
        return add_etcd_port(super().node(name, *flags, leaders=leaders))

    def started(self, name: str, *flags: str, leaders: tuple[Daemon, ...] = ()) -> Daemon:
        """Return a new node that serves."""
        node = self.node(name, *flags, leaders=leaders)
        node.start()
        return node

    def cluster(self, *flags: str) -> list[Daemon]:
        """Return the three nodes of a new cluster without starting them."""
        nodes = make_nodes(self.directory, 3, *flags, short_elections=False)
        for node in nodes:
            add_etcd_port(node).certificate = self.certificate
            self.stack.callback(node.kill_9)
        return nodes

    def etcd(self, node: Daemon, metadata: Metadata = ()) -> Client:
        """Return a new client for the etcd port of *node*."""
        return self.stack.enter_context(etcd_client(node, metadata))

    def table(self, node: Daemon) -> Table:
        """Return the table of the etcd port, as Regatta's own API serves it."""
        return self.client(node).table(TABLE)


@contextmanager
def etcd_site(directory: Path, certificate: Certificate) -> Iterator[EtcdSite]:
    """Provide a site whose nodes are killed on exit."""
    with ExitStack() as stack:
        yield EtcdSite(directory, certificate, stack)


def command(node: Daemon, *words: object) -> str:
    """Run a subcommand against a node, and return its output. It must succeed."""
    done = subprocess.run(
        node.asking(*words), capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
