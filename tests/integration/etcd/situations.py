"""Empty stores that a program must not be able to tell from a new one."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from testing.daemon import Certificate, Daemon
from testing.etcd import Client, add_etcd_port, etcd_address, etcd_client, real_etcd
from testing.nodes import running
from testing.waiting import wait_until
from tests.integration.daemon.scrape import scrape
from tests.integration.etcd.nodes import command
from tests.integration.workers.processes import Node, links_of

SITUATIONS = "new", "readers", "migrated", "restored"


@contextmanager
def empty_store(directory: Path, situation: str, *flags: str) -> Iterator[Daemon]:
    """Run a node without keys."""
    flags = *flags_of(situation), *flags
    node = add_etcd_port(Node(directory, Certificate.make(directory), *flags))
    with running([node]):
        bring_about(situation, node, directory)
        yield node


def flags_of(situation: str) -> list[str]:
    return ["--api.workers=3"] if situation == "readers" else []


def bring_about(situation: str, node: Daemon, directory: Path) -> None:
    """Prepare a new node that has the flags of the *situation*. A migration needs a real etcd."""
    if situation == "readers":
        wait_for_readers(node)
    elif situation == "migrated":
        with real_etcd("--unsafe-no-fsync") as etcd, etcd.client() as source:
            write_and_delete(source)
            command(node, "migrate-etcd", f"http://{etcd.address}")
    elif situation == "restored":
        with etcd_client(node) as client:
            write_and_delete(client)
        command(node, "backup", directory / "backup")
        command(node, "restore", directory / "backup")


def write_and_delete(client: Client) -> None:
    for _ in range(100):
        client.put(key=b"earlier")
    client.delete_range(key=b"earlier")


def wait_for_readers(node: Daemon) -> None:
    """Wait until all reader processes accept connections."""
    wait_until(lambda: not scrape(node)("regatta_reader_processes", state="starting"), "readers")


def reader_sockets(node: Node) -> dict[str, int]:
    """Return the reader process of each connection to the etcd port, by the client's address."""
    server = f"0100007F:{int(etcd_address(node).rpartition(':')[2]):04X}"
    owners = {link: pid for pid in node.worker_pids for link in links_of(pid)}
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
    found = {row[2]: owners.get(f"socket:[{row[9]}]") for row in rows if row[1] == server}
    return {client: pid for client, pid in found.items() if pid}


def reader_client(node: Node, metadata=()) -> tuple[Client, int]:
    """Return a client whose connection a reader process has, and the id of that process."""
    for _ in range(200):
        before, client = reader_sockets(node), etcd_client(node, metadata)
        client.auth_status()
        if new := [pid for address, pid in reader_sockets(node).items() if address not in before]:
            return client, new[0]
        client.close()
    raise AssertionError("no reader process accepts connections")


def client_of(node: Node) -> Client:
    """Return a client that uses a reader process, if the node has any."""
    return reader_client(node)[0] if node.worker_pids else etcd_client(node)
