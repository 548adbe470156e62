"""A client of Regatta: `Client`, and for asyncio `AsyncClient`.

A module is loaded with the first name of it that is used: gRPC takes a while.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from regatta_client.aio.batch import AsyncBatch as AsyncBatch
    from regatta_client.aio.client import AsyncClient as AsyncClient
    from regatta_client.aio.lock import AsyncElection as AsyncElection
    from regatta_client.aio.lock import AsyncLock as AsyncLock
    from regatta_client.aio.mirror import AsyncMirror as AsyncMirror
    from regatta_client.aio.session import AsyncSession as AsyncSession
    from regatta_client.aio.table import AsyncTable as AsyncTable
    from regatta_client.aio.watch import AsyncWatch as AsyncWatch
    from regatta_client.blocking.batch import Batch as Batch
    from regatta_client.blocking.client import Client as Client
    from regatta_client.blocking.lock import Election as Election
    from regatta_client.blocking.lock import Lock as Lock
    from regatta_client.blocking.mirror import Mirror as Mirror
    from regatta_client.blocking.session import Session as Session
    from regatta_client.blocking.table import Table as Table
    from regatta_client.blocking.watch import Watch as Watch
    from regatta_client.changes import Change as Change
    from regatta_client.changes import Position as Position
    from regatta_client.changes import Update as Update
    from regatta_client.cluster import FollowedTable as FollowedTable
    from regatta_client.cluster import Follower as Follower
    from regatta_client.cluster import Member as Member
    from regatta_client.cluster import MemberStatus as MemberStatus
    from regatta_client.cluster import ReplicationStatus as ReplicationStatus
    from regatta_client.cluster import Status as Status
    from regatta_client.cluster import TableInfo as TableInfo
    from regatta_client.cluster import TableStatus as TableStatus
    from regatta_client.errors import Aborted as Aborted
    from regatta_client.errors import Cancelled as Cancelled
    from regatta_client.errors import DataLoss as DataLoss
    from regatta_client.errors import DeadlineExceeded as DeadlineExceeded
    from regatta_client.errors import FailedPrecondition as FailedPrecondition
    from regatta_client.errors import Internal as Internal
    from regatta_client.errors import InvalidArgument as InvalidArgument
    from regatta_client.errors import KeyNotFound as KeyNotFound
    from regatta_client.errors import NoConnection as NoConnection
    from regatta_client.errors import NotFound as NotFound
    from regatta_client.errors import OutOfRange as OutOfRange
    from regatta_client.errors import PermissionDenied as PermissionDenied
    from regatta_client.errors import RegattaError as RegattaError
    from regatta_client.errors import ResourceExhausted as ResourceExhausted
    from regatta_client.errors import Unauthenticated as Unauthenticated
    from regatta_client.errors import Unavailable as Unavailable
    from regatta_client.errors import Unimplemented as Unimplemented
    from regatta_client.listener import BackupListener as BackupListener
    from regatta_client.listener import CopiedTable as CopiedTable
    from regatta_client.listener import Watcher as Watcher
    from regatta_client.operations import Condition as Condition
    from regatta_client.operations import Delete as Delete
    from regatta_client.operations import DeleteRange as DeleteRange
    from regatta_client.operations import Get as Get
    from regatta_client.operations import Key as Key
    from regatta_client.operations import Put as Put
    from regatta_client.operations import Result as Result
    from regatta_client.operations import Scan as Scan
    from regatta_client.operations import TxnResult as TxnResult
    from regatta_client.values import Pair as Pair
    from regatta_client.values import Written as Written

__version__ = "0.8.0"

# Where each public name is; type checkers read it above.
_PLACES = {
    "AsyncBatch": "aio.batch",
    "AsyncClient": "aio.client",
    "AsyncElection": "aio.lock",
    "AsyncLock": "aio.lock",
    "AsyncMirror": "aio.mirror",
    "AsyncSession": "aio.session",
    "AsyncTable": "aio.table",
    "AsyncWatch": "aio.watch",
    "Batch": "blocking.batch",
    "Client": "blocking.client",
    "Election": "blocking.lock",
    "Lock": "blocking.lock",
    "Mirror": "blocking.mirror",
    "Session": "blocking.session",
    "Table": "blocking.table",
    "Watch": "blocking.watch",
    "Change": "changes",
    "Position": "changes",
    "Update": "changes",
    "FollowedTable": "cluster",
    "Follower": "cluster",
    "Member": "cluster",
    "MemberStatus": "cluster",
    "ReplicationStatus": "cluster",
    "Status": "cluster",
    "TableInfo": "cluster",
    "TableStatus": "cluster",
    "Aborted": "errors",
    "Cancelled": "errors",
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
    "Pair": "values",
    "Written": "values",
}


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
