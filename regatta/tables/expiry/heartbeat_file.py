"""Remembers over a restart when this node was alive, and what the cluster's time was."""

import os
import re
from pathlib import Path
from typing import NamedTuple

file_name = "regatta.alive"
bytes_max = 200
interval_ms = 5000  # between two notes
boot_id_path = Path("/proc/sys/kernel/random/boot_id")
content = re.compile(r"(\d{20}) ([+-]\d{19}) (\d{20}) ([0-9a-f-]*)\n")


class Alive(NamedTuple):
    """What the file says."""

    time_ms: int  # by the cluster's time; 0 if that is unknown
    offset_ms: int  # of the cluster's time to the machine's steady clock
    steady_ms: int  # the time of that clock when this was written


class AliveFile:
    """A file of the node's data. It is not synced: after a power cut an older time may be there.

    Then deadlines are moved by more.
    """

    def __init__(self, directory: str) -> None:
        self._path = Path(directory) / file_name
        self._noted_ms = -1  # since the start
        try:
            self._boot_id = boot_id_path.read_text().strip()
        except OSError:
            self._boot_id = ""

    def read(self) -> tuple[Alive | None, bool]:
        """Return what was written last, None for nothing, and whether the steady clock still runs.

        It begins anew with the machine.
        """
        try:
            with self._path.open("rb") as file:
                text = file.read(bytes_max).decode("ascii", "replace")
        except OSError:
            return None, False
        found = content.match(text)
        if found is None:
            return Alive(0, 0, 0), False
        time_ms, offset_ms, steady_ms = map(int, found.groups()[:3])
        return Alive(time_ms, offset_ms, steady_ms), found[4] == self._boot_id != ""

    def note(self, alive: Alive) -> None:
        """Write it now and then; to be called often."""
        if self._noted_ms < 0 or abs(alive.time_ms - self._noted_ms) > interval_ms:
            self._noted_ms = alive.time_ms
            self.write(alive)

    def write(self, alive: Alive) -> None:
        """Replace what is there; a disk that refuses it changes nothing else."""
        numbers = f"{alive.time_ms:020} {alive.offset_ms:+020} {alive.steady_ms:020}"
        try:
            descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
            try:
                os.pwrite(descriptor, f"{numbers} {self._boot_id}\n".encode(), 0)
            finally:
                os.close(descriptor)
        except OSError:
            pass
