"""Persists across restarts when this node was last alive, and the cluster time."""

import os
import re
from pathlib import Path
from typing import NamedTuple

file_name = "regatta.alive"
bytes_max = 200
interval_ms = 5000  # interval between writes
boot_id_path = Path("/proc/sys/kernel/random/boot_id")
content = re.compile(r"(\d{20}) ([+-]\d{19}) (\d{20}) ([0-9a-f-]*)\n")


class Alive(NamedTuple):
    """The contents of the heartbeat file."""

    time_ms: int  # when the node was last alive, in cluster time; 0 if unknown
    offset_ms: int  # offset of the cluster time from the monotonic clock
    steady_ms: int  # the monotonic clock when the file was written


class AliveFile:
    """The heartbeat file in the data directory.

    It is not synced, so after a power loss it may hold an older time. Expiry times are then
    extended by more than necessary.
    """

    def __init__(self, directory: str) -> None:
        self._path = Path(directory) / file_name
        self._noted_ms = -1  # the time last written by `note`; -1 before its first call
        try:
            self._boot_id = boot_id_path.read_text().strip()
        except OSError:
            self._boot_id = ""

    def read(self) -> tuple[Alive | None, bool]:
        """Return the file's contents, or None, and whether it was written since the last boot.

        The monotonic clock restarts when the machine boots.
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
        """Write the file if `interval_ms` has passed. Call it frequently."""
        if self._noted_ms < 0 or abs(alive.time_ms - self._noted_ms) > interval_ms:
            self._noted_ms = alive.time_ms
            self.write(alive)

    def write(self, alive: Alive) -> None:
        """Overwrite the file, ignoring disk errors."""
        numbers = f"{alive.time_ms:020} {alive.offset_ms:+020} {alive.steady_ms:020}"
        try:
            descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
            try:
                os.pwrite(descriptor, f"{numbers} {self._boot_id}\n".encode(), 0)
            finally:
                os.close(descriptor)
        except OSError:
            pass
