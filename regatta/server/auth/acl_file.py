"""Reads the access-control file, and again when it changes; an invalid file changes nothing."""

import asyncio
import logging
import os
import secrets
from collections.abc import Callable
from hashlib import sha256
from pathlib import Path

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.files import hint_on_missing, is_foreign, is_open_to_others, stamp
from regatta.base.saved_text import NotText, decode
from regatta.config.file_formats import FormatError
from regatta.server.auth.subjects import Subjects, subjects_in
from regatta.tables.kv._permissions import RIGHTS, Access, Rights

reader_process = "a reader process"  # as a subject

log = logging.getLogger("regatta.access")


class AccessFile:
    """The access-control file and the rights that it grants."""

    def __init__(self, path: Path) -> None:
        """Grant no rights until read() is called."""
        self.access = Access()
        # The token of this node's reader processes, which act for clients that they have
        # authorized.
        self.own_token = secrets.token_urlsafe()
        self.listeners: list[Callable[[], None]] = []  # called after new rights apply
        self._path = path
        # Taken before the file is read, so that watch() notices a change made meanwhile.
        self._stamp = stamp(path)

    def read(self) -> None:
        """Read the file and adopt its rights. Raises StartError."""
        self._take(read_subjects(self._path))

    async def watch(self) -> None:
        """Read the file again whenever it has changed; never returns."""
        while True:
            await asyncio.sleep(limits.access_check_interval_s)
            found = stamp(self._path)
            if found != self._stamp:
                self._stamp = found
                await self._renew()

    async def _renew(self) -> None:
        try:
            # In a thread: a large file takes a while.
            self._take(await asyncio.to_thread(read_subjects, self._path))
        except Exception as error:  # whatever is wrong, the old rights stay
            log.warning("the old rights stay: %s", error)
        else:
            log.info("rights read anew from %s", self._path)
            for listener in self.listeners:
                listener()

    def _take(self, subjects: Subjects) -> None:
        for warning in subjects.warnings:
            log.warning("%s: %s", self._path, warning)
        everything = (RIGHTS["read"], b"", True, b"")
        own = {sha256(self.own_token.encode()).digest(): Rights(reader_process, [everything])}
        self.access.replace(subjects.names, subjects.tokens | own)


def read_subjects(path: Path) -> Subjects:
    """Return the subjects in the file at *path*. Raises StartError."""
    try:
        with open(path, "rb") as file:
            found = os.fstat(file.fileno())
            data = file.read(limits.access_file_bytes_max + 1)
    except OSError as error:
        remedy = "Name a file that can be read with --api.access-filename."
        raise StartError(
            f"can't read the file of rights {path}: {error.strerror}{hint_on_missing(path)}", remedy
        ) from None
    if is_foreign(found) or is_open_to_others(found):
        remedy = f"Look whether it is as it should be, then: chown root {path}; chmod go-w {path}"
        raise StartError(f"another user can write to the file of rights {path}", remedy)
    if len(data) > limits.access_file_bytes_max:
        raise StartError(f"the file of rights {path} is larger than 1 MiB", "Join some grants.")
    try:
        return subjects_in(decode(data))
    except (FormatError, NotText) as error:
        remedy = "docs/security.md describes this file."
        raise StartError(f"the file of rights {path} is wrong: {error}", remedy) from None
