"""Prints the outcome of each attack, and the daemon's memory before, at its peak and after.

python -m tests.faults.abuse.table
"""

import sys
import tempfile
from pathlib import Path

from regatta.base.limits import MIB
from tests.faults.abuse.attacks import ATTACKS, watch
from tests.faults.abuse.watch import prepared_daemon


def main() -> int:
    """Run all attacks; return 1 if one used too much memory or made another client fail."""
    held = True
    with (
        tempfile.TemporaryDirectory() as name,
        prepared_daemon(Path(name), "--log-level=WARN") as daemon,
    ):
        print("memory in MiB: before, peak, after; other client: responses, slowest\n")
        for attack in ATTACKS:
            outcome, watched = watch(daemon, attack)
            within = watched.peak_bytes - watched.before_bytes <= attack.growth_bytes_max
            held = held and within and not watched.failures
            print(
                f"{attack.name:26}{watched.before_bytes / MIB:6.0f}"
                f"{watched.peak_bytes / MIB:6.0f}{watched.after_bytes / MIB:6.0f}"
                f"{watched.responses:7}{watched.slowest_s * 1000:7.0f} ms  {outcome}"
                f"{'' if within else '  TOO MUCH'}{'  FAILED CALLS' * bool(watched.failures)}",
                flush=True,
            )
    return 0 if held else 1


if __name__ == "__main__":
    sys.exit(main())
