"""Measures and replaces the directories of a node."""

import shutil
from pathlib import Path

from regatta.cluster.members.recovery import force_new_cluster
from regatta.storage.opening import open_stores
from testing.daemon import Daemon


def data_bytes(node: Daemon) -> int:
    (path,) = node.directory.glob("state-machine*/**/data.mdb")
    return path.stat().st_size


def copy_directories(node: Daemon, to: Path) -> None:
    node.stop()
    shutil.copytree(node.directory, to)
    node.start()


def put_back(node: Daemon, copy: Path | None) -> None:
    """Restart a node with an old copy of its directories, or without any if *copy* is None."""
    node.kill_9()
    for directory in node.environments():
        shutil.rmtree(directory)
        if copy is not None:
            shutil.copytree(copy / directory.relative_to(node.directory), directory)
    node.start()


def recover(node: Daemon) -> None:
    stores = open_stores(*node.environments())
    try:
        force_new_cluster(stores, 1)
    finally:
        stores.close()
