"""CPU time, memory and descriptors of processes, from /proc."""

import contextlib
import os
from pathlib import Path

TICKS_PER_S = os.sysconf("SC_CLK_TCK")


def cpu_s(process_id: int) -> float:
    """Return the CPU time that all threads of a process have used, user and system."""
    return _cpu_s(Path(f"/proc/{process_id}/stat"))[1]


def thread_cpu_s(process_id: int) -> dict[tuple[int, str], float]:
    """Return the CPU time of each running thread, by thread id and name."""
    found = {}
    for path in Path(f"/proc/{process_id}/task").iterdir():
        try:
            name, used_s = _cpu_s(path / "stat")
        except OSError:  # the thread has just exited
            continue
        found[int(path.name), name] = used_s
    return found


def peak_bytes(process_id: int) -> int:
    """Return the peak resident memory of a process, including mapped files."""
    return _status_bytes(process_id, "VmHWM")


def own_bytes(process_id: int) -> int:
    """Return the resident anonymous memory of a process."""
    return _status_bytes(process_id, "RssAnon")


def voluntary_switches(process_id: int) -> int:
    """Return the number of voluntary context switches of all threads of a process."""
    count = 0
    for path in Path(f"/proc/{process_id}/task").glob("*/status"):
        for line in path.read_text().splitlines():
            if line.startswith("voluntary_ctxt_switches:"):
                count += int(line.split()[1])
    return count


def major_faults(process_id: int) -> int:
    """Return the number of page faults of a process that waited for the disk."""
    return int(Path(f"/proc/{process_id}/stat").read_text().rpartition(")")[2].split()[9])


def own_descriptors() -> set[tuple[int, str]]:
    """Return the number and the target of each descriptor of this process."""
    found = set()
    for path in Path("/proc/self/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # such as the descriptor of this listing
            found.add((int(path.name), os.readlink(path)))
    return found


def tree_cpu_s(process_id: int) -> float:
    """Return the CPU time of the live threads of a process tree, with nanosecond precision."""
    return sum(_exact_cpu_s(member) for member in tree(process_id))


def tree_own_bytes(process_id: int) -> int:
    """Return the resident anonymous memory of a process and its descendants."""
    return sum(own_bytes(member) for member in tree(process_id))


def tree_resident_bytes(process_id: int) -> int:
    """Return the resident memory of a process tree, counting shared file pages once."""
    members = tree(process_id)
    return tree_own_bytes(process_id) + max(_status_bytes(each, "RssFile") for each in members)


def tree(process_id: int) -> list[int]:
    """Return the ids of a process and all its running descendants."""
    found = [process_id]
    for path in Path(f"/proc/{process_id}/task").glob("*/children"):
        for child in path.read_text().split():
            found += tree(int(child))
    return found


def _exact_cpu_s(process_id: int) -> float:
    # schedstat is exact, whereas stat counts hundredths of a second. It omits exited threads.
    paths = Path(f"/proc/{process_id}/task").glob("*/schedstat")
    return sum(int(path.read_text().split()[0]) for path in paths) / 1e9


def _status_bytes(process_id: int, field: str) -> int:
    for line in Path(f"/proc/{process_id}/status").read_text().splitlines():
        if line.startswith(f"{field}:"):
            return int(line.split()[1]) * 1024
    raise ValueError(f"process {process_id} has no {field}")


def _cpu_s(path: Path) -> tuple[str, float]:
    # The second field, the name, may contain spaces, so split after its ")".
    head, _, rest = path.read_text().rpartition(")")
    fields = rest.split()
    return head.partition("(")[2], (int(fields[11]) + int(fields[12])) / TICKS_PER_S
