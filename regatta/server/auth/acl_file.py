"""Loads the ACL file, and reloads it when it changes; an invalid file changes nothing."""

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
from regatta.tables.kv._permissions import PERMISSIONS, Access, Permissions

reader_process = "a reader process"  # subject name of the node's reader processes

log = logging.getLogger("regatta.access")


class AccessFile:
    """The ACL file and the permissions that it grants."""

    def __init__(self, path: Path) -> None:
        """Grant no permissions until read() is called."""
        self.access = Access()
        # The token of this node's reader processes, which act for clients that they have
        # authorized.
        self.own_token = secrets.token_urlsafe()
        self.listeners: list[Callable[[], None]] = []  # called after new permissions apply
        self._path = path
        # Taken before the file is read, so that watch() notices a change made meanwhile.
        self._stamp = stamp(path)

    def read(self) -> None:
        """Read the file and apply its permissions. Raises StartError."""
        self._take(read_subjects(self._path))

    async def watch(self) -> None:
        """Reload the file whenever it changes; never returns."""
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
        except Exception as error:  # on any error, the previous permissions stay in force
            log.warning("keeping the previous permissions: %s", error)
        else:
            log.info("reloaded permissions from %s", self._path)
            for listener in self.listeners:
                listener()

    def _take(self, subjects: Subjects) -> None:
        for warning in subjects.warnings:
            log.warning("%s: %s", self._path, warning)
        everything = (PERMISSIONS["read"], b"", True, b"")
        own = {sha256(self.own_token.encode()).digest(): Permissions(reader_process, [everything])}
        self.access.replace(subjects.names, subjects.tokens | own)


def read_subjects(path: Path) -> Subjects:
    """Return the subjects in the file at *path*. Raises StartError."""
    try:
        with open(path, "rb") as file:
            found = os.fstat(file.fileno())
            data = file.read(limits.access_file_bytes_max + 1)
    except OSError as error:
        remedy = "Specify a readable file with --api.access-filename."
        raise StartError(
            f"cannot read the ACL file {path}: {error.strerror}{hint_on_missing(path)}", remedy
        ) from None
    if is_foreign(found) or is_open_to_others(found):
        remedy = f"Check its contents, then run: chown root {path}; chmod go-w {path}"
        raise StartError(f"another user can write to the ACL file {path}", remedy)
    if len(data) > limits.access_file_bytes_max:
        raise StartError(f"the ACL file {path} is larger than 1 MiB", "Merge some grants.")
    try:
        return subjects_in(decode(data))
    except (FormatError, NotText) as error:
        remedy = "docs/security.md describes this file."
        raise StartError(f"invalid ACL file {path}: {error}", remedy) from None
