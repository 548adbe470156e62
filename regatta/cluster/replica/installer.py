"""Installs complete copies of tables."""

from regatta.raft import Snapshot, encode_conf_state
from regatta.storage._state_machine import StateMachine


class Installer:
    """Replaces tables with their copies in the state machine.

    A snapshot's data has the positions.
    """

    def __init__(self, machine: StateMachine) -> None:
        self._machine = machine

    def install(self, group: int, snapshot: Snapshot) -> None:
        """Queue the installation of a copy."""
        members = encode_conf_state(snapshot.conf_state)
        self._machine.install(group, snapshot.index, snapshot.term, members, snapshot.data)

    def finish(self, group: int) -> None:
        """Note that the log begins after the copy, too."""
        self._machine.end_copy(group)
