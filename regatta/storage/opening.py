"""Opens the two environments of a node, and checks that they belong together."""

import fcntl
import os
import secrets
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from glob import escape
from pathlib import Path

from regatta.base.errors import StartError
from regatta.base.files import (
    check_directory,
    check_files,
    check_parents,
    exists,
    make_directory,
    open_own,
    warn_if_network_disk,
)
from regatta.raft._message import HardState
from regatta.storage._env import Environment
from regatta.storage._logical_sizes import measure_tables
from regatta.storage._migration import update_catalogue
from regatta.storage._raftlog import GroupState, RaftLog
from regatta.storage._read_snapshot import ReadSnapshot
from regatta.storage._snapshot_transfer import TransferState, stored_transfers
from regatta.storage.checkpoint import file_name as checkpoint_name, restore
from regatta.storage.crash import CrashReport, check_after_crash

# Raise it whenever stored or logged bytes change; tests/unit/storage/test_format.py checks that.
# docs/internals/storage.md lists what each format has added.
format_version = 29
lock_name = "regatta.lock"
# Parts of error messages: how to choose other directories, and what to do if one is lost.
example = (
    "--raft.node-host-dir=$HOME/regatta-data/raft --raft.state-machine-dir=$HOME/regatta-data/data"
)
if_lost = (
    "If it is lost, restore both directories from the same backup, or start an empty node with new "
    "directories."
)
file_prefixes = ("data.mdb", "lock.mdb", "checkpoint", "journal", "regatta.")  # a node's files
key_format, key_node = b"format", b"node"


@dataclass(slots=True)
class Stores:
    """A node's environments, and the locks that exclude other daemons."""

    log: Environment
    data: Environment
    locks: list[int]  # file descriptors
    crash_report: CrashReport

    @property
    def node_id(self) -> bytes:
        """Return the random node id that both directories share."""
        return self.log.read_meta(key_node) or b""

    def close(self) -> None:
        """Close both environments and release the locks. Readers and writers must have stopped."""
        self.log.close()
        self.data.close()
        self.crash_report.close()
        for descriptor in self.locks:
            os.close(descriptor)


def open_stores(log_dir: Path, data_dir: Path, *, report_signals: bool = False) -> Stores:
    """Open a node's environments, and create them at the first start.

    Raises StartError if a directory cannot be used, is in use by another daemon, is damaged or of a
    newer format, or if the two belong to different nodes. With *report_signals*, a crash of the
    process makes the next start check every page.
    """
    with ExitStack() as undo:
        locks = []
        for directory in (log_dir, data_dir):
            locks.append(lock(prepare(directory)))
            undo.callback(os.close, locks[-1])
            warn_if_network_disk(directory)
        for directory in (log_dir, data_dir):
            check_not_missing(directory)
        report = CrashReport(data_dir)
        if report.has_report:
            restore(log_dir)
            restore(data_dir)
            check_after_crash(report, log_dir, data_dir)
        report.begin(of_signals=report_signals)
        undo.callback(report.close)
        log = Environment(log_dir, checkpointed=True)
        undo.callback(log.close)
        data = Environment(data_dir, checkpointed=True)
        undo.callback(data.close)
        raise_format(log, data)
        try:
            RaftLog(log, -1).replay()
        except StartError as error:
            report.write(str(error))  # makes the next start check every page
            raise
        join(log, data)
        update_catalogue(data)
        measure_tables(data)
        for transfer in stored_transfers(data):
            if transfer.is_installed:
                reset_log_to_snapshot(log, transfer)
        undo.pop_all()
    return Stores(log, data, locks, report)


def reset_log_to_snapshot(log: Environment, transfer: TransferState) -> None:
    """Reset a group's log to the index of the snapshot that has replaced its table.

    This recovers from a crash between the replacement and the reset that normally follows.
    """
    writer = RaftLog(log, -1)
    state = writer.states().get(transfer.group, GroupState(0))
    if state.compacted_index >= transfer.applied_index:
        return  # the log was reset
    if writer.last_index(transfer.group) >= transfer.applied_index:
        (entry,) = writer.read(
            transfer.group, transfer.applied_index, transfer.applied_index + 1, 0
        )
        if entry.term == transfer.applied_term:
            return  # the log includes the snapshot's last entry
    group = writer.group(transfer.group, state)
    vote = (
        state.vote if state.term >= transfer.applied_term else 0
    )  # votes are only sent once their term is durable
    group.set_hard_state(
        HardState(max(state.term, transfer.applied_term), vote, transfer.applied_index)
    )
    group.reset(transfer.applied_index, transfer.applied_term)
    writer.close()
    writer.run()
    RaftLog(log, -1).replay()


def prepare(directory: Path) -> Path:
    """Create *directory* if necessary, check that no other user controls it, and return it."""
    try:
        check_parents(directory)
        make_directory(directory)
        # Another user may have created it first, if the parent is writable for all.
        check_parents(directory)
        check_directory(directory)
        check_files(directory, file_prefixes)
        with open(directory / lock_name, "ab", opener=open_own):
            return directory
    except OSError as error:
        raise StartError(
            f"cannot write to {directory}: {error.strerror}", remedy_for(directory)
        ) from None
    except StartError as error:
        if os.path.exists(directory / "data.mdb"):
            raise  # a different directory would start an empty node
        remedy = f"{error.remedy} To choose other directories: {example}"
        raise StartError(str(error), remedy) from None


def remedy_for(directory: Path) -> str:
    """Return the remedy for a directory that this user cannot write to."""
    if os.path.islink(directory) and not os.path.exists(directory):
        return f"It is a link to {os.readlink(directory)}, which is missing: restore the target."
    with suppress(OSError):
        owner, user = directory.stat().st_uid, os.geteuid()
        if owner != user:  # the result of an earlier start as root
            return (
                f"It belongs to user {owner}, but this process runs as user {user}. If it holds "
                f"this node's data, start as its owner, or run: chown -R {user} {directory}"
            )
    return f"Choose directories that this user can write to, such as {example}"


def check_not_missing(data_dir: Path) -> None:
    """Reject a checkpoint without its data file, before a new environment replaces that file."""
    if exists(data_dir / checkpoint_name) and not exists(data_dir / "data.mdb"):
        raise StartError(
            f"{data_dir}/data.mdb is missing, but its {checkpoint_name} file exists",
            f"Put the file back. {if_lost}",
        )


def lock(directory: Path) -> int:
    """Lock *directory* and return the lock's descriptor. The lock ends with the process."""
    descriptor = open_own(directory / lock_name, os.O_RDWR)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(descriptor)
        raise StartError(
            f"another Regatta node is running on {directory}",
            f"Stop it first, or give this node its own directories: {example}",
        ) from None
    return descriptor


def raise_format(log: Environment, data: Environment) -> None:
    """Store the current format in both environments, so that older versions reject them."""
    stored = {environment: environment.read_meta(key_format) for environment in (log, data)}
    for environment, version in stored.items():
        check_format(environment.path, version)
    for environment, version in stored.items():
        if version not in (None, encoded_version()):
            environment.write_meta({key_format: encoded_version()})


def check_format(path: str | Path, stored: bytes | None) -> None:
    """Raise StartError if the format that is *stored* in a directory is newer than this version."""
    version = int.from_bytes(stored or b"", "little")
    if version > format_version:
        raise StartError(
            f"{path} was written by a newer version of Regatta "
            f"(format {version}, this version supports up to {format_version})",
            "Start that version, or a newer one.",
        )


def join(log: Environment, data: Environment) -> None:
    """Check that both environments belong to one node. A new node gets its id here.

    An environment may only be new if the other one is still empty, which means that the first
    startup was interrupted. Otherwise a directory was lost, and with it votes or applied entries,
    which must not go unnoticed.
    """
    log_node, data_node = log.read_meta(key_node), data.read_meta(key_node)
    if log_node is not None and log_node == data_node:
        return
    if log_node is None and data_node is None:
        log_node = secrets.token_bytes(16)
        mark(log, log_node)
        mark(data, log_node)
    elif data_node is None and not log.entry_count:
        assert log_node is not None
        mark(data, log_node)
    elif log_node is None and not ReadSnapshot(data).groups():
        assert data_node is not None
        mark(log, data_node)
    else:
        raise mismatch(log, data, log_node, data_node)


def mark(environment: Environment, node: bytes) -> None:
    """Store the node id and the format version durably."""
    environment.write_meta({key_format: encoded_version(), key_node: node})


def encoded_version() -> bytes:
    """Return the format version as it is stored."""
    return format_version.to_bytes(4, "little")


def mismatch(
    log: Environment, data: Environment, log_node: bytes | None, data_node: bytes | None
) -> StartError:
    """Return the error for environments that don't belong together."""
    if log_node is not None and data_node is not None:
        return StartError(
            f"{log.path} and {data.path} belong to different nodes",
            "Pass one node's directories to --raft.node-host-dir and --raft.state-machine-dir.",
        )
    if log_node is None:
        return StartError(
            f"{log.path} is new, but {data.path} contains a node's data",
            f"Pass that node's log directory to --raft.node-host-dir. {if_lost}",
        )
    return StartError(
        f"{data.path} is new, but {log.path} contains a node's log{other_nodes(Path(data.path))}",
        "Start the node with its original --raft.state-machine-dir, --raft.cluster-id and "
        f"--raft.node-id. {if_lost}",
    )


def other_nodes(data_dir: Path) -> str:
    """Return a hint that lists directories differing from *data_dir* only in the trailing ids."""
    stem = escape(data_dir.name.rsplit("-", 2)[0])
    files = sorted(data_dir.parent.glob(f"{stem}-*-*/data.mdb"))
    others = [str(file.parent) for file in files if file.parent != data_dir]
    return f" (found {', '.join(others)})" if others else ""
