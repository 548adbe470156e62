"""Python client for Regatta: `Client`, and `AsyncClient` for asyncio.

Modules are imported lazily, on first use of one of their names, because gRPC is slow to load.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from regatta_client.aio.batch import AsyncBatch as AsyncBatch
    from regatta_client.aio.change_list import AsyncChangeList as AsyncChangeList
    from regatta_client.aio.client import AsyncClient as AsyncClient
    from regatta_client.aio.lock import AsyncElection as AsyncElection, AsyncLock as AsyncLock
    from regatta_client.aio.mirror import AsyncMirror as AsyncMirror
    from regatta_client.aio.session import AsyncSession as AsyncSession
    from regatta_client.aio.staging import AsyncStaging as AsyncStaging
    from regatta_client.aio.table import AsyncTable as AsyncTable
    from regatta_client.aio.watch import AsyncWatch as AsyncWatch
    from regatta_client.blocking.batch import Batch as Batch
    from regatta_client.blocking.change_list import ChangeList as ChangeList
    from regatta_client.blocking.client import Client as Client
    from regatta_client.blocking.lock import Election as Election, Lock as Lock
    from regatta_client.blocking.mirror import Mirror as Mirror
    from regatta_client.blocking.session import Session as Session
    from regatta_client.blocking.staging import Staging as Staging
    from regatta_client.blocking.table import Table as Table
    from regatta_client.blocking.watch import Watch as Watch
    from regatta_client.changes import Change as Change, Position as Position, Update as Update
    from regatta_client.cluster import (
        Adoption as Adoption,
        DivergedTable as DivergedTable,
        FollowedTable as FollowedTable,
        Follower as Follower,
        HeldCount as HeldCount,
        Member as Member,
        MemberStatus as MemberStatus,
        Quota as Quota,
        Refilled as Refilled,
        Repaired as Repaired,
        ReplicationStatus as ReplicationStatus,
        Status as Status,
        Switchover as Switchover,
        TableInfo as TableInfo,
        TableSize as TableSize,
        TableStatus as TableStatus,
        TopicProblem as TopicProblem,
    )
    from regatta_client.errors import (
        Aborted as Aborted,
        Cancelled as Cancelled,
        Compacted as Compacted,
        DataLoss as DataLoss,
        DeadlineExceeded as DeadlineExceeded,
        FailedPrecondition as FailedPrecondition,
        Internal as Internal,
        InvalidArgument as InvalidArgument,
        KeyNotFound as KeyNotFound,
        NoConnection as NoConnection,
        NotFound as NotFound,
        OutOfRange as OutOfRange,
        PermissionDenied as PermissionDenied,
        RegattaError as RegattaError,
        ResourceExhausted as ResourceExhausted,
        Unauthenticated as Unauthenticated,
        Unavailable as Unavailable,
        Unimplemented as Unimplemented,
    )
    from regatta_client.history import (
        Difference as Difference,
        HistoryChange as HistoryChange,
        HistoryStatus as HistoryStatus,
        Rollback as Rollback,
        TableHistory as TableHistory,
        Undeleted as Undeleted,
    )
    from regatta_client.listener import (
        BackupListener as BackupListener,
        CopiedTable as CopiedTable,
        Watcher as Watcher,
    )
    from regatta_client.operations import (
        Condition as Condition,
        Delete as Delete,
        DeleteRange as DeleteRange,
        Get as Get,
        Key as Key,
        Put as Put,
        Result as Result,
        Scan as Scan,
        TxnResult as TxnResult,
    )
    from regatta_client.reasons import Outcome as Outcome, Reason as Reason
    from regatta_client.replacement import Replacement as Replacement
    from regatta_client.snapshot import Snapshot as Snapshot
    from regatta_client.values import Pair as Pair, Written as Written

__version__ = "0.9.0"

# The module of each public name. Type checkers use the imports above instead.
_PLACES = {
    "AsyncBatch": "aio.batch",
    "AsyncChangeList": "aio.change_list",
    "AsyncClient": "aio.client",
    "AsyncElection": "aio.lock",
    "AsyncLock": "aio.lock",
    "AsyncMirror": "aio.mirror",
    "AsyncSession": "aio.session",
    "AsyncStaging": "aio.staging",
    "AsyncTable": "aio.table",
    "AsyncWatch": "aio.watch",
    "Batch": "blocking.batch",
    "ChangeList": "blocking.change_list",
    "Client": "blocking.client",
    "Election": "blocking.lock",
    "Lock": "blocking.lock",
    "Mirror": "blocking.mirror",
    "Session": "blocking.session",
    "Staging": "blocking.staging",
    "Table": "blocking.table",
    "Watch": "blocking.watch",
    "Change": "changes",
    "Position": "changes",
    "Update": "changes",
    "Adoption": "cluster",
    "DivergedTable": "cluster",
    "FollowedTable": "cluster",
    "Follower": "cluster",
    "HeldCount": "cluster",
    "Member": "cluster",
    "MemberStatus": "cluster",
    "Quota": "cluster",
    "ReplicationStatus": "cluster",
    "Status": "cluster",
    "Switchover": "cluster",
    "Refilled": "cluster",
    "Repaired": "cluster",
    "TableInfo": "cluster",
    "TableSize": "cluster",
    "TableStatus": "cluster",
    "TopicProblem": "cluster",
    "Aborted": "errors",
    "Cancelled": "errors",
    "Compacted": "errors",
    "DataLoss": "errors",
    "DeadlineExceeded": "errors",
    "FailedPrecondition": "errors",
    "Internal": "errors",
    "InvalidArgument": "errors",
    "KeyNotFound": "errors",
    "NoConnection": "errors",
    "NotFound": "errors",
    "OutOfRange": "errors",
    "PermissionDenied": "errors",
    "RegattaError": "errors",
    "ResourceExhausted": "errors",
    "Unauthenticated": "errors",
    "Unavailable": "errors",
    "Unimplemented": "errors",
    "Difference": "history",
    "HistoryChange": "history",
    "HistoryStatus": "history",
    "Rollback": "history",
    "TableHistory": "history",
    "Undeleted": "history",
    "BackupListener": "listener",
    "CopiedTable": "listener",
    "Watcher": "listener",
    "Condition": "operations",
    "Delete": "operations",
    "DeleteRange": "operations",
    "Get": "operations",
    "Key": "operations",
    "Put": "operations",
    "Result": "operations",
    "Scan": "operations",
    "TxnResult": "operations",
    "Outcome": "reasons",
    "Reason": "reasons",
    "Replacement": "replacement",
    "Snapshot": "snapshot",
    "Pair": "values",
    "Written": "values",
}


if not TYPE_CHECKING:  # or type checkers would accept any name

    def __getattr__(name: str) -> object:
        if name == "__all__":  # for `from regatta_client import *`
            return sorted(_PLACES)
        if name not in _PLACES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        found = getattr(importlib.import_module(f"{__name__}.{_PLACES[name]}"), name)
        globals()[name] = found
        return found


def __dir__() -> list[str]:
    return sorted({*globals(), *_PLACES})
