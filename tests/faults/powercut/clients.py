"""The load's clients. Each client's writes are determined by its seed and by the responses it got.

The notes in a recording therefore need not list operations: a replay regenerates them.
"""

from dataclasses import dataclass

from tests.integration.daemon.history import DeleteRange, History, Operation, Put, Workload

SHARED_TABLE = b"shared"
REPLACED_TABLE = b"replaced"
PUTS_BETWEEN_REPLACEMENTS = 12


@dataclass(frozen=True)
class EmptyTable(DeleteRange):
    """Delete a whole table, all of which belongs to one client."""


class Client:
    """Sends puts, transactions and deletes to its own key range in a shared table."""

    table = SHARED_TABLE

    def __init__(self, number: int, seed: str) -> None:
        self.history = History(b"client-%02d/" % number)
        self._workload = Workload(self.history, f"{seed}/{number}")

    def begin(self) -> Operation:
        """Start and return the next operation."""
        operation = self.next_operation()
        self.history.begin(operation)
        return operation

    def next_operation(self) -> Operation:
        """Return an operation that fits the acknowledged state."""
        return self._workload.next_operation()

    def acknowledge(self, revision: int) -> None:
        """Record that the operation in flight was acknowledged."""
        self.history.acknowledge(revision)

    def settle(self, took_effect: bool) -> None:
        """Record whether the operation in flight took effect when the daemon was killed."""
        operation, state = self.history.in_flight, self.history.acknowledged
        self.history.settle(operation.apply(state) if operation and took_effect else state)


class Replacer(Client):
    """Repeatedly fills its own table and empties it with one request."""

    table = REPLACED_TABLE

    def __init__(self, number: int, seed: str) -> None:
        super().__init__(number, seed)
        self._count = 0

    def next_operation(self) -> Operation:
        self._count += 1
        if self._count % PUTS_BETWEEN_REPLACEMENTS == 0:
            return EmptyTable(self.history.prefix, self.history.prefix + b"\xff")
        key = self.history.prefix + b"%d" % self._count
        return Put(key, b"%d:" % self._count + bytes(self._count % 7 * 100))


class TableMaker(Client):
    """Puts each key into a new table."""

    def __init__(self, number: int, seed: str) -> None:
        super().__init__(number, seed)
        self._count = 0

    @property
    def table(self) -> bytes:  # type: ignore[override]
        """The table of the newest operation."""
        return b"made-%d" % self._count

    def next_operation(self) -> Operation:
        self._count += 1
        return Put(self.history.prefix + b"%d" % self._count, b"made")

    def acknowledge(self, revision: int) -> None:
        self.history.revision = 0  # each table has its own revisions
        super().acknowledge(revision)


def make_clients(seed: str, count: int) -> list[Client]:
    """Return *count* ordinary clients, one that empties a table and one that creates tables."""
    ordinary = [Client(number, seed) for number in range(count)]
    return [*ordinary, Replacer(count, seed), TableMaker(count + 1, seed)]


def tables_of(clients: list[Client]) -> list[bytes]:
    """Return the names of all tables that may exist."""
    made = [client for client in clients if isinstance(client, TableMaker)]
    names = [b"made-%d" % number for client in made for number in range(1, client._count + 1)]
    return [SHARED_TABLE, REPLACED_TABLE, *names]
