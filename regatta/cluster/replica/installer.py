"""Installs fully received snapshots of tables."""

from regatta.raft import Snapshot, encode_conf_state
from regatta.storage._state_machine import StateMachine


class Installer:
    """Replaces tables in the state machine with received snapshots.

    A snapshot's `data` field holds the table's positions.
    """

    def __init__(self, machine: StateMachine) -> None:
        self._machine = machine

    def install(self, group: int, snapshot: Snapshot) -> None:
        """Queue the installation of a snapshot."""
        members = encode_conf_state(snapshot.conf_state)
        self._machine.install(group, snapshot.index, snapshot.term, members, snapshot.data)

    def finish(self, group: int) -> None:
        """Record that the log now also starts after the snapshot."""
        self._machine.end_transfer(group)
