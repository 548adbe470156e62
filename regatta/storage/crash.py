"""Records node crashes, so that the next startup checks the files.

A damaged page can make LMDB read out of bounds, which crashes the process, and after a failed sync
the state of the disk is unknown. Both leave a report, and a start that finds one checks every page
before it opens the files. A node that was killed or lost power leaves no report: its files are
undamaged, and its next start is quick.
"""

import contextlib
import faulthandler
import logging
from pathlib import Path
from typing import IO

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.base.files import open_own
from regatta.storage._check import FreeListDamage, check_pages
from regatta.storage.checkpoint import clear_free_list

log = logging.getLogger("regatta.store")

report_name = "regatta.crash"
previous_name = "regatta.crash.previous"


class CrashReport:
    """The file in the data directory to which a crashing node writes a report.

    The caller must hold the directory's lock.
    """

    def __init__(self, directory: Path) -> None:
        self.path = directory / report_name
        self._file: IO[bytes] | None = None
        self._of_signals = False

    @property
    def has_report(self) -> bool:
        """Whether the last run left a report."""
        try:
            return self.path.lstat().st_size > 0
        except OSError:
            return False

    def begin(self, *, of_signals: bool) -> None:
        """Open the report file; with *of_signals*, also for crashes by SIGSEGV, SIGBUS, SIGABRT…

        An old report is renamed.
        """
        if self.has_report:
            self.path.replace(self.path.with_name(previous_name))
        try:
            self._file = open(  # noqa: SIM115 - until close()
                self.path, "wb", buffering=0, opener=open_own
            )
        except OSError as error:
            raise StartError(
                f"cannot write to {self.path}: {error.strerror}",
                "Choose a directory that this user can write to.",
            ) from None
        self._of_signals = of_signals
        if of_signals:
            faulthandler.enable(self._file)

    def write(self, text: str) -> None:
        """Write *text* to the report, if the disk allows it."""
        if self._file is not None:
            with contextlib.suppress(OSError):
                self._file.write(f"{text}\n".encode())

    def close(self) -> None:
        """Close the report file."""
        if self._file is not None:
            if self._of_signals:
                faulthandler.disable()
            self._file.close()
            self._file = None


def check_after_crash(report: CrashReport, log_dir: Path, data_dir: Path) -> None:
    """Check every page of both environments. Raises StartError for the first bad one.

    The report is kept until a check succeeds.
    """
    log.warning(
        "the previous run crashed (%s): checking every page of %s and %s",
        report.path,
        log_dir,
        data_dir,
    )
    start_s = clock.monotonic()
    page_count = 0
    for directory in (log_dir, data_dir):
        if (directory / "data.mdb").exists():
            page_count += check_or_repair(directory)
    log.warning(
        "%d pages checked in %.1f s: no damage found", page_count, clock.monotonic() - start_s
    )


def check_or_repair(directory: Path) -> int:
    """Check every page, and clear the free list if nothing else is damaged."""
    try:
        return check_pages(directory)
    except FreeListDamage as error:
        log.warning("%s: no data is lost, but the file's free pages will stay unused", error)
        clear_free_list(directory)
        return check_pages(directory)
