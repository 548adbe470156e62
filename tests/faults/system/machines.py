"""What a scenario needs of the machines that run its nodes, whether they are virtual or real."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from tests.faults.system.states import Sighting

CLIENTS = "clients"  # the host of the applications and of the operator
TOPIC, PARTITIONS = "topic", 2
Route = tuple[str, str]  # from one host to another


class Port(NamedTuple):
    """A port of a node, as host:port."""

    listening: str
    public: str  # everybody connects here, so that the network can interfere


class Exit(NamedTuple):
    """How a command has ended."""

    code: int
    output: str
    errors: str


@dataclass
class Machines(ABC):
    """Hosts that each run at most one node, the network between them, and a Kafka topic."""

    directory: Path
    limits: Mapping[str, float]  # replace those of regatta.base.limits in all processes
    miss_share: float  # of the pages that nodes check, so that reads are set aside
    on_sighting: Callable[[str, Sighting], None]  # gets each state of each replica, with its host
    on_crash: Callable[[str], None]  # gets each exception that a node or a command does not handle
    trace: Callable[[str], None]

    @abstractmethod
    def open_port(self, host: str) -> Port:
        """Return an unused port."""

    @abstractmethod
    def launch(self, host: str, flags: Sequence[str], release: str = "") -> None:
        """Start a node of this checkout or of a release, without waiting for it."""

    @abstractmethod
    def is_running(self, host: str) -> bool:
        """Return whether the node's process exists."""

    @abstractmethod
    def send_signal(self, host: str, number: int) -> None:
        """Send SIGKILL, SIGTERM, SIGSTOP or SIGCONT to a node, if it is running."""

    @abstractmethod
    def collect_sightings(self) -> None:
        """Report all states that a client may have seen by now."""

    @abstractmethod
    async def command(self, arguments: Sequence[str], host: str = CLIENTS) -> Exit:
        """Run `regatta ARGUMENTS`. A cancellation kills it."""

    @abstractmethod
    def block(self, routes: Iterable[Route]) -> None:
        """Hold back all data on exactly these routes. What others have held back arrives late."""

    @abstractmethod
    def reset(self, routes: Iterable[Route]) -> None:
        """Break the connections that use these routes. Data in transit is lost."""

    @abstractmethod
    def brokers(self) -> str:
        """Return the value of --kafka.brokers."""

    @abstractmethod
    async def produce(self, partition: int, key: bytes, value: bytes | None) -> None:
        """Append a record to the topic. Records are stored in the order of the calls."""

    @abstractmethod
    def close(self) -> None:
        """End all processes."""
