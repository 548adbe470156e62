"""Run fuzz targets on numbered, reproducible inputs.

    python -m tests.fuzz http2 --inputs 1000000

Input 4711 is the same in every run with the same --seed. Reproduce a finding with
`--first 4711 --inputs 1`, or from the start of its block if earlier inputs matter. Each block runs
in its own process, so a crash does not end the run. The exit code is 1 if there was any finding:
a crash, a hang, an exception or a memory leak.
"""

import argparse
import ctypes
import gc
import multiprocessing
import os
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from ctypes import c_uint64
from functools import partial
from multiprocessing.sharedctypes import RawValue
from pathlib import Path
from random import Random

from tests.fuzz.targets import TARGETS

BLOCK = 50_000  # inputs per process
HANG_S = 60
FINDINGS_MAX = 10
WARM_SHARE = 0.2  # the part of a block that runs before the baseline memory is measured
LEAK_BYTES_AN_INPUT_MAX = 2
# Shared buffers, caches and hash tables grow in occasional steps, but not without limit.
STEPS_BYTES_MAX = 256 << 10
INTERNED_SLOTS_MAX = 200_000

fork = multiprocessing.get_context("fork")


def heap_meter() -> Callable[[], int] | None:
    """Return a function that counts allocated bytes, or None without AddressSanitizer."""
    try:
        count = ctypes.CDLL(None).__sanitizer_get_current_allocated_bytes
    except AttributeError:
        return None
    count.restype = ctypes.c_size_t

    def measure() -> int:
        gc.collect()
        return int(count())

    return measure


def resize_interned_strings() -> None:
    """Give CPython's table of interned strings its steady size.

    Short-lived strings, such as the parts of a Path, use up its slots. The first rebuild can double
    the table, by a megabyte, although it has no more strings than before.
    """
    for number in range(INTERNED_SLOTS_MAX):
        sys.intern(f"slot {number}")


def work(name: str, first: int, last: int, seed: int, directory: Path, current: c_uint64) -> None:
    """Run the inputs in [first, last), then exit. This is the body of a child process."""
    measure, warm, before = heap_meter(), first + int((last - first) * WARM_SHARE), 0
    try:
        with TARGETS[name](directory) as run:
            for number in range(first, last):
                current.value = number
                if number == warm and measure:
                    resize_interned_strings()
                    before = measure()
                run(Random(seed << 40 | number))
            if measure:
                check_memory(measure() - before, last - warm)
    except BaseException:
        traceback.print_exc()
        sys.stderr.flush()
        os._exit(3)
    os._exit(0)


def check_memory(grown_bytes: int, inputs: int) -> None:
    """Fail if memory grew by more than the allowance for buffers and caches."""
    bytes_max = STEPS_BYTES_MAX + LEAK_BYTES_AN_INPUT_MAX * inputs
    assert grown_bytes < bytes_max, f"{grown_bytes:,} bytes leaked by {inputs:,} inputs"


def run_block(name: str, first: int, last: int, seed: int) -> tuple[int, str]:
    """Run a block; return the number of the next input, and the finding if there is one."""
    current = RawValue(c_uint64, first)
    memory = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="regatta-fuzz-", dir=memory) as directory:
        process = fork.Process(
            target=work, args=(name, first, last, seed, Path(directory), current)
        )
        process.start()
        seen = -1
        while process.is_alive():
            process.join(HANG_S)
            if process.is_alive() and current.value == seen:
                process.kill()
                process.join()
                return current.value + 1, f"hangs for {HANG_S} s"
            seen = current.value
    if process.exitcode == 0:
        return last, ""
    return current.value + 1, f"exits with code {process.exitcode}"


def fuzz(name: str, first: int, inputs: int, seed: int) -> int:
    """Run all inputs of a target, print totals, and return the number of findings."""
    start_s, number, findings = time.monotonic(), first, 0
    while number < first + inputs and findings < FINDINGS_MAX:
        block_first = number
        number, found = run_block(name, number, min(number + BLOCK, first + inputs), seed)
        if (number - first) % (4 * BLOCK) == 0:
            print(f"{name}: {number - first:,} inputs so far", flush=True)
        if found:
            findings += 1
            print(
                f"{name}: input {number - 1} {found}; its block began at {block_first}", flush=True
            )
    elapsed_s = time.monotonic() - start_s
    count = number - first
    print(
        f"{name}: {count:,} inputs in {elapsed_s:.0f} s ({count / elapsed_s:,.0f}/s), "
        f"seed {seed}, {findings} findings",
        flush=True,
    )
    return findings


def main() -> int:
    """Run the command."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("targets", nargs="*", metavar="target", help=f"any of {', '.join(TARGETS)}")
    parser.add_argument("--inputs", type=int, default=20_000, help="inputs per target")
    parser.add_argument("--first", type=int, default=0, help="number of the first input")
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    unknown = set(arguments.targets) - set(TARGETS)
    if unknown:
        parser.error(f"unknown target: {', '.join(unknown)}")
    watched = "with" if heap_meter() else "WITHOUT"
    print(f"{watched} AddressSanitizer", flush=True)
    names = arguments.targets or list(TARGETS)
    one = partial(fuzz, first=arguments.first, inputs=arguments.inputs, seed=arguments.seed)
    with ProcessPoolExecutor(os.cpu_count(), fork) as pool:
        return 1 if sum(pool.map(one, names)) else 0


if __name__ == "__main__":
    sys.exit(main())
