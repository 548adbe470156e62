"""All operations. Importing a module registers those that it defines."""

from tests.faults.system.operations import (  # noqa: F401
    backups,
    disasters,
    etcd,
    faults,
    locks,
    members,
    readers,
    roles,
    tables,
    undo,
    writes,
)
from tests.faults.system.operations.registry import OPERATIONS

__all__ = ["OPERATIONS"]
