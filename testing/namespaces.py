"""Starts a command as the first process of new mount and PID namespaces."""

import tempfile

# A new mount namespace has a copy of every mount. That would keep the file systems of concurrent
# disk tests alive after they are unmounted.
DROP_TEST_DISKS = """
while read -r device target _; do
  case $device:$target in /dev/loop*:"$0"/*) umount --lazy "$target" ;; esac
done <<END
$(cat /proc/mounts)
END
exec "$@"
"""


def contained(network: str, *command: object) -> list[str]:
    """Return a command line that runs *command* in new namespaces, and in the named *network*."""
    return [
        *("nsenter", f"--net=/run/netns/{network}", "unshare", "--mount", "--pid", "--kill-child"),
        *("sh", "-c", DROP_TEST_DISKS, tempfile.gettempdir(), *map(str, command)),
    ]
