"""Checks that only the node's user, root or a trusted group can change the node's files.

Another user who can replace a file that the node opens could read the data that the node writes, or
make it overwrite some other file. So the node rejects files and directories that such a user could
have created or replaced. It only warns if an administrator must have set them up that way.
"""

import errno
import logging
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from regatta.base.errors import StartError

Stamp = tuple[int, int, int, int, int]

file_mode = 0o600
# File system types in /proc/self/mountinfo. 9p is omitted: sandboxes use it for local disks.
network_types = {
    *("nfs", "nfs4", "cifs", "smb3", "smbfs", "afs", "ceph", "lustre", "glusterfs", "beegfs"),
    *("fuse.sshfs", "fuse.glusterfs", "fuse.ceph", "fuse.s3fs", "fuse.rclone"),
}
links_max = 40  # symbolic links to follow in one path; more probably means a cycle

log = logging.getLogger("regatta.files")


def check_directory(directory: Path) -> None:
    """Reject a directory that another user created or linked, or that is world-writable.

    Only log a warning if it belongs to another user, or another group can write to it: only an
    administrator can have set that up. Raises StartError, or OSError if it cannot be read.
    """
    status, parent = directory.lstat(), directory.parent.stat()
    check_creator(directory, status, parent)
    if stat.S_ISLNK(status.st_mode):
        target = directory.resolve(strict=True)
        check_parents(target)
        check_directory(target)
        return
    if not stat.S_ISDIR(status.st_mode):
        raise StartError(f"{directory} is not a directory", "Specify another path.")
    if is_foreign(status):
        log.warning("%s belongs to user %d, who can replace its contents", directory, status.st_uid)
    if not is_open_to_others(status):
        return
    if status.st_mode & stat.S_IWOTH and status.st_dev == parent.st_dev:
        raise StartError(
            f"{directory} is writable by other users (mode {stat.S_IMODE(status.st_mode):o})",
            f"Check that its files have not been tampered with, then run: chmod go-w {directory}",
        )
    log.warning("other users can replace the contents of %s", directory)


def check_parents(directory: Path) -> None:
    """Reject a path to *directory* in which another user could have substituted a directory.

    Only log a warning where an administrator must have set it up. Raises StartError, or OSError.
    """
    for part, status, parent in path_parts(directory):
        check_creator(part, status, parent)
        if is_foreign(status):
            log.warning("%s belongs to user %d, who can replace its contents", part, status.st_uid)
        if stat.S_ISLNK(status.st_mode) or status.st_mode & stat.S_ISVTX:
            continue  # in a sticky directory users can only replace their own files
        if not is_open_to_others(status):
            continue
        # Container volumes are often world-writable, since the container's user is not known.
        is_volume = parent is None or parent.st_dev != status.st_dev
        if status.st_mode & stat.S_IWOTH and not is_volume:
            raise StartError(
                f"{part} is world-writable (mode {stat.S_IMODE(status.st_mode):o}), "
                f"so any user could replace {directory} with another directory",
                f"Run chmod o-w {part}, or choose a directory elsewhere.",
            )
        log.warning("other users can replace the contents of %s", part)


def check_creators(path: Path) -> None:
    """Reject a path with a component that another user created in a world-writable directory.

    Raises StartError, or OSError.
    """
    for part, status, parent in path_parts(path):
        check_creator(part, status, parent)


def check_creator(part: Path, status: os.stat_result, parent: os.stat_result | None) -> None:
    """Reject another user's link, or another user's file if its *parent* is world-writable."""
    anybody_made_it = parent is not None and bool(parent.st_mode & stat.S_IWOTH)
    if is_foreign(status) and (anybody_made_it or stat.S_ISLNK(status.st_mode)):
        raise foreign_file_error(part, status)


def path_parts(
    directory: Path,
) -> Iterator[tuple[Path, os.stat_result, os.stat_result | None]]:
    """Yield each directory and link above *directory*, with its status and that of its parent.

    Directories that do not exist yet are skipped.
    """
    waiting, seen = [directory.absolute().parent], set[Path]()
    link_count = 0
    while waiting:
        path = waiting.pop()
        parent: os.stat_result | None = None
        for part in (*reversed(path.parents), path):
            try:
                status = part.lstat()
            except FileNotFoundError:
                break  # it does not exist yet
            if part not in seen:
                seen.add(part)
                yield part, status, parent
                if stat.S_ISLNK(status.st_mode) and (link_count := link_count + 1) <= links_max:
                    waiting.append(Path(os.path.normpath(part.parent / part.readlink())))
            parent = part.stat()


def check_file(path: Path) -> None:
    """Reject a path that is not a regular file, or that other users own or can write to.

    A missing file is accepted. If a file of the node's own user is accessible to all users, their
    permissions are removed. Raises StartError, or OSError.
    """
    try:
        status = path.lstat()
    except FileNotFoundError:
        return
    check_status(path, status)
    if status.st_uid == os.geteuid() and status.st_mode & 0o007:
        log.warning("%s was world-readable: removing the permissions of other users", path)
        path.chmod(stat.S_IMODE(status.st_mode) & ~0o007)


def check_status(path: Path, status: os.stat_result) -> None:
    """Raise StartError unless *path*, whose status is *status*, is safe from other users.

    The owner of its directory and a group may also be able to change it.
    """
    if stat.S_ISLNK(status.st_mode):
        raise StartError(
            f"{path} is a symbolic link",
            "Find out who created it and why; then replace it with the file itself.",
        )
    if not stat.S_ISREG(status.st_mode):
        raise StartError(
            f"{path} is not a regular file", "Find out who created it and why; then move it away."
        )
    # The owner of the directory could replace the file anyway; check_directory warns of that.
    if is_foreign(status) and status.st_uid != path.parent.stat().st_uid:
        raise foreign_file_error(path, status)
    if status.st_mode & stat.S_IWOTH:
        raise StartError(
            f"{path} is writable by other users (mode {stat.S_IMODE(status.st_mode):o})",
            f"Check that it has not been tampered with, then run: chmod go-w {path}",
        )


def check_files(directory: Path, prefixes: tuple[str, ...]) -> None:
    """Call check_file for each file in *directory* whose name starts with one of *prefixes*."""
    for name in os.listdir(directory):
        if name.startswith(prefixes):
            check_file(directory / name)


def open_own(path: str | Path, flags: int) -> int:
    """Open or create a file that other users cannot change, and return its descriptor.

    open() accepts this function as its opener. Raises OSError, also if another user could have put
    the file there.
    """
    # Opening a named pipe must not block until another process opens its other end.
    flags |= os.O_NOFOLLOW | os.O_CLOEXEC | os.O_NONBLOCK
    descriptor = os.open(path, flags & ~os.O_TRUNC, file_mode)
    try:
        check_status(Path(path), os.fstat(descriptor))
        if flags & os.O_TRUNC:
            os.ftruncate(descriptor, 0)
    except StartError as error:
        os.close(descriptor)
        raise PermissionError(errno.EPERM, str(error), str(path)) from None
    except BaseException:
        os.close(descriptor)
        raise
    return descriptor


def warn_if_network_disk(directory: Path, mounts: Path = Path("/proc/self/mountinfo")) -> None:
    """Log a warning if *directory* is on a network file system; *mounts* lists all mounts."""
    kind = file_system_type(directory, mounts)
    if kind in network_types:
        log.warning(
            "%s is on a network file system (%s), where locks and mapped files may fail and damage "
            "data. Use a local disk, or a volume that only this machine mounts",
            *(directory, kind),
        )


def file_system_type(directory: Path, mounts: Path) -> str:
    """Return the type of the file system that contains *directory*, or "" if it is unknown."""
    device = directory.stat().st_dev
    wanted = f"{os.major(device)}:{os.minor(device)}"
    try:
        lines = mounts.read_text(errors="replace").splitlines()
    except OSError:
        return ""
    for line in lines:
        mount, _, source = line.partition(" - ")
        if mount.split()[2:3] == [wanted]:
            return source.partition(" ")[0]
    return ""


def warn_if_exposed(path: Path, what: str) -> None:
    """Log a warning if other users can read or replace a secret file; *what* names the secret."""
    try:
        status = path.stat()
    except OSError:
        return  # the code that reads the secret reports this
    if status.st_mode & stat.S_IROTH:
        log.warning("%s is readable by all users of this machine: %s", what, path)
    elif is_foreign(status) or is_open_to_others(status):
        log.warning("%s can be replaced by another user: %s", what, path)


def is_foreign(status: os.stat_result) -> bool:
    """Return whether a file belongs to neither this process's user nor root."""
    return status.st_uid not in (os.geteuid(), 0)


def is_open_to_others(status: os.stat_result) -> bool:
    """Return whether a file is writable by all users, or by an untrusted group.

    Root's group and those of the process are trusted: Kubernetes volumes use one (fsGroup).
    """
    if status.st_mode & stat.S_IWOTH:
        return True
    trusted_gids = {0, os.getegid(), *os.getgroups()}
    return bool(status.st_mode & stat.S_IWGRP) and status.st_gid not in trusted_gids


def foreign_file_error(path: Path, status: os.stat_result) -> StartError:
    """Return the error for a file that belongs to another user."""
    return StartError(
        f"{path} belongs to user {status.st_uid}, but this process runs as user {os.geteuid()}",
        f"Use another directory, run as its owner, or, if it is yours: chown -R {os.geteuid()} "
        f"{path}",
    )


def sync_directory(path: Path) -> None:
    """Sync a directory, so that files created in it survive a power cut."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def make_directory(path: Path) -> None:
    """Create *path* and its parents if they are missing, durably."""
    path = path.absolute()
    made = not os.path.lexists(path)
    if made:
        make_directory(path.parent)
        path.mkdir(mode=0o700, exist_ok=True)
    try:
        # Even if it existed: the process that created it may have been killed before the sync.
        sync_directory(path.parent)
    except PermissionError:
        if made:
            raise


def exists(path: Path) -> bool:
    """Return whether a file exists, following links. Raises OSError if that is unknown.

    Since Python 3.14, Path.exists() takes any error, such as a failed read, for a missing file.
    """
    try:
        path.stat()
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP):
            raise
        return False
    return True


def hint_on_missing(path: str | Path) -> str:
    """Return a hint for the error that *path* is missing, or "" if there is none."""
    return f", but {path}.txt exists (Notepad adds .txt)" if os.path.exists(f"{path}.txt") else ""


def stamp(path: Path) -> Stamp | None:
    """Return the version of the file at *path*, following links; None if it cannot be read."""
    try:
        found = os.stat(path)
    except OSError:
        return None
    return found.st_dev, found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns
