"""Listening Unix sockets, whose files are removed at shutdown, or replaced if they are stale."""

import errno
import fcntl
import os
import socket
import stat
from pathlib import Path

from regatta.base.errors import StartError
from regatta.base.files import check_parents

# Only the owner and its group can connect, since connections without TLS may have no other
# protection. An administrator can allow others.
file_mode = 0o660


class SocketFile:
    """The file of a listening socket, identified by its inode."""

    def __init__(self, path: Path) -> None:
        """Store the identity of the file at *path*."""
        self._path = path.absolute()
        self._identity = identity(self._path)

    def remove(self) -> None:
        """Delete the file, unless it was replaced by another."""
        try:
            if identity(self._path) == self._identity:
                self._path.unlink()
        except OSError:
            return  # the file or its directory is already deleted


def identity(path: Path) -> tuple[int, int]:
    """Return device and inode of a file. Raises OSError."""
    found = path.lstat()
    return found.st_dev, found.st_ino


def bind_unix(path: Path) -> socket.socket:
    """Return a socket that listens at *path*, and replace the socket file of a dead process.

    Raises StartError if another process listens there, or if there is another kind of file.
    """
    try:
        check_parents(path)
        directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError as error:
        raise cannot_listen(path, f"{path.parent}: {os.strerror(error.errno or 0)}") from None
    try:
        # With the lock, a node that starts at the same time cannot mistake our new socket file for
        # a stale one.
        fcntl.flock(directory, fcntl.LOCK_EX | fcntl.LOCK_NB)
        remove_dead(path)
        return bind_new(path)
    except BlockingIOError:
        raise cannot_listen(path, "another process is creating a socket there") from None
    except OSError as error:
        raise cannot_listen(path, os.strerror(error.errno) if error.errno else str(error)) from None
    finally:
        os.close(directory)


def remove_dead(path: Path) -> None:
    """Remove the socket file of a dead process. Raises StartError if a process listens there."""
    try:
        mode = path.lstat().st_mode
    except FileNotFoundError:
        return
    if not stat.S_ISSOCK(mode):
        raise cannot_listen(path, "the file exists and is not a socket")
    with socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)  # connect() would block if the listener's queue is full
        outcome = probe.connect_ex(os.fspath(path))
    if outcome == errno.ECONNREFUSED:
        path.unlink()
    elif outcome in (0, errno.EAGAIN, errno.EPROTOTYPE):
        raise cannot_listen(path, os.strerror(errno.EADDRINUSE))
    elif outcome != errno.ENOENT:
        raise OSError(outcome, os.strerror(outcome))


def bind_new(path: Path) -> socket.socket:
    """Return a socket that listens at *path*, which must not exist."""
    bound = socket.socket(socket.AF_UNIX)
    try:
        # Set before bind() creates the file, so that it never has a wider mode.
        os.fchmod(bound.fileno(), file_mode)
        bound.bind(os.fspath(path))
        set_mode(path, file_mode)
        bound.listen(1024)
    except OSError:
        bound.close()
        raise
    return bound


def set_mode(path: Path, mode: int) -> None:
    """Set the mode of the socket file at *path*, unless another file has replaced it."""
    file = os.open(path, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        found = os.fstat(file)
        if not stat.S_ISSOCK(found.st_mode) or found.st_uid != os.geteuid():
            raise OSError(errno.ESTALE, "the socket file was replaced")
        os.chmod(f"/proc/self/fd/{file}", mode)
    finally:
        os.close(file)


def cannot_listen(path: Path, reason: str) -> StartError:
    """Return the error for a path that cannot be used."""
    return StartError(f"cannot listen on {path}: {reason}")
