"""All operations. Importing a module registers those that it defines."""

from tests.faults.system.operations import (  # noqa: F401
    ages,
    backups,
    bridges,
    disasters,
    etcd,
    faults,
    history_lists,
    history_reads,
    locks,
    members,
    previews,
    readers,
    rewrites,
    roles,
    tables,
    undo,
    watch_events,
    writes,
)
from tests.faults.system.operations.registry import OPERATIONS

__all__ = ["OPERATIONS"]
