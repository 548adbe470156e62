"""Builds a container's file system, drops privileges, and executes its command.

It runs as a script, as the first process of new mount and PID namespaces. Its arguments are a JSON
file with the fields that `main` reads, and the descriptor of a pipe.
"""

import ctypes
import json
import os
import signal
import sys
from pathlib import Path

MS_RDONLY, MS_REMOUNT, MS_BIND, MS_REC = 1, 32, 4096, 16384
PR_SET_PDEATHSIG, PR_SET_NO_NEW_PRIVS = 1, 38
libc = ctypes.CDLL(None, use_errno=True)


def mount(source: str, target: Path, kind: str = "", flags: int = 0, options: str = "") -> None:
    """Mount a file system on *target*, which is created if necessary."""
    target.mkdir(parents=True, exist_ok=True)
    if libc.mount(source.encode(), bytes(target), kind.encode(), flags, options.encode()):
        raise OSError(ctypes.get_errno(), f"cannot mount {source} on {target}")


def main(path: str, pipe: int) -> None:
    """Start the container that the file at *path* describes; write to *pipe* once it is set up."""
    spec = json.loads(Path(path).read_text())
    root = Path(spec["root"])
    os.umask(0o022)
    mount("tmpfs", root, "tmpfs", options="mode=755")
    mount("proc", root / "proc", "proc")
    mount("/dev", root / "dev", flags=MS_BIND | MS_REC)
    mount("tmpfs", root / "dev/shm", "tmpfs", options="size=64m")
    for target, (source, is_read_only) in sorted(spec["mounts"].items()):
        inside = root / target.lstrip("/")
        mount(source, inside, flags=MS_BIND)
        if is_read_only:
            mount("", inside, flags=MS_REMOUNT | MS_BIND | MS_RDONLY)
    (root / "etc").mkdir(exist_ok=True)
    (root / "etc/hosts").symlink_to("/run/dns/hosts")
    (root / "etc/host.conf").write_text("multi on\n")
    (root / "etc/nsswitch.conf").write_text("hosts: files\n")
    if spec["read_only"]:
        mount("", root, flags=MS_REMOUNT | MS_BIND | MS_RDONLY)
    os.chroot(root)
    os.chdir("/")
    libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    os.setgroups(spec["groups"])
    os.setgid(spec["group"])
    os.setuid(spec["user"])
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)  # changing the user has cleared it
    os.write(pipe, b"\n")
    os.close(pipe)
    os.execvpe(spec["command"][0], spec["command"], spec["environment"])


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
