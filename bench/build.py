"""Compares the CPU time of a full build with that of another checkout.

    python -m bench.build ../before [--expected-ratio=0.67]

Both must have been built once. The builds take turns of about a second, so that changes in the
machine's speed affect them alike. With the right --expected-ratio, they also end together.
"""

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path


class Build:
    """A build of all modules of a checkout, whose compiled files go to a temporary directory."""

    def __init__(self, checkout: Path, turn_s: float, stack: ExitStack) -> None:
        self.checkout, self._turn_s = checkout.resolve(), turn_s
        self.cpu_s: float | None = None  # once it has ended
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="regatta-build-")))
        self._log = directory / "log"
        command = [str(self.checkout / ".venv/bin/python"), "setup.py", "build_ext", "--force"]
        command += [f"--build-lib={directory}/lib", f"--build-temp={directory}/temp"]
        variables = {name: text for name, text in os.environ.items() if name != "CYTHON_CACHE_DIR"}
        with self._log.open("w") as log:
            self._process = subprocess.Popen(
                command, cwd=checkout, env=variables, stdout=log, stderr=log, process_group=0
            )
        stack.callback(self._send, signal.SIGKILL)
        self._send(signal.SIGSTOP)

    def _send(self, number: int) -> None:
        if self.cpu_s is None:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, number)

    def take_turn(self) -> None:
        """Run for one turn. Exits if the build fails."""
        self._send(signal.SIGCONT)
        time.sleep(self._turn_s)
        self._send(signal.SIGSTOP)
        ended, status, usage = os.wait4(self._process.pid, os.WNOHANG)
        if ended:
            self._process.returncode = os.waitstatus_to_exitcode(status)
            self.cpu_s = usage.ru_utime + usage.ru_stime
            if self._process.returncode:
                sys.exit(f"The build of {self.checkout} failed:\n{self._log.read_text()[-2000:]}")


def main() -> None:
    """Run both builds, and print their CPU times."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("before", type=Path, help="directory of another built checkout")
    parser.add_argument("--expected-ratio", type=float, default=1.0, help="of the turns' lengths")
    given = parser.parse_args()
    with ExitStack() as stack:
        builds = Build(given.before, 1.0, stack), Build(Path(), given.expected_ratio, stack)
        while running := [build for build in builds if build.cpu_s is None]:
            for build in running:
                build.take_turn()
    before_s, now_s = (build.cpu_s or 0.0 for build in builds)
    print(f"CPU time: {before_s:.0f} s before, {now_s:.0f} s now, ratio {now_s / before_s:.3f}")


if __name__ == "__main__":
    main()
