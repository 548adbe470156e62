"""Runs regatta with its thread names visible to the OS, as newer Python versions do by default.

python -m bench.kafka.named FLAGS
"""

import contextlib
import sys
import threading
from pathlib import Path

from regatta.cli.main import main


def name_thread(*_: object) -> None:
    """Set the current thread's OS name. Each thread calls this once, when it starts."""
    sys.setprofile(None)
    path = Path(f"/proc/self/task/{threading.get_native_id()}/comm")
    with contextlib.suppress(OSError):
        path.write_text(threading.current_thread().name.removeprefix("regatta-")[:15])


if __name__ == "__main__":
    threading.setprofile(name_thread)
    sys.exit(main())
