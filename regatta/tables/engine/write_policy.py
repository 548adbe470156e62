"""What the tables of a node need to know about the role of their cluster."""

from enum import Enum
from typing import NamedTuple


class CatalogueVersion(NamedTuple):
    """Changes with the role's record, and with every new table."""

    role_index: int
    next_group: int


class Creation(Enum):
    """Why a table is created."""

    NEW = "new"
    UNDELETED = "undeleted"
    HIDDEN = "hidden"  # it becomes NEW or UNDELETED when it is revealed
    FOLLOWED = "followed"


class WritePolicy:
    """The policy of a cluster that always accepts writes. `regatta.replication` overrides it."""

    def reload(self) -> None:
        """Handle a change of the stored role, or of the cluster's ID."""

    def accepts_writes(self, name: bytes) -> bool:
        """Return whether this cluster runs the writes to a table itself; it need not exist."""
        return True

    def must_follow(self, name: bytes) -> bool:
        """Return whether a table must follow, even if its own log does not say so yet."""
        return False

    @property
    def is_starting_writes(self) -> bool:
        """Whether the followed tables are about to accept writes."""
        return False

    async def prepare_creation(self, name: bytes, kind: Creation) -> None:
        """Return once a table may be created under the current role. Raises RegattaError."""
