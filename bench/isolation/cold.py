"""Measures reads, scans and writes of data that is not in the page cache."""

import json
import re
import shutil
import subprocess
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from statistics import median

from bench.isolation.busy import idle_node
from bench.isolation.nodes import (
    TABLE,
    TIMEOUT_S,
    Node,
    Site,
    items_of,
    probing,
    scattered,
    seconds_of,
    wait_for,
)
from bench.isolation.options import Options, verdict
from bench.load.pairs import Family
from testing.nodes import hash_of
from testing.program import ProgramError

KEYS, READS, SCATTERED_KEYS, OVERWRITES = 1_500_000, 60_000, 400_000, 40_000
RATE_GOAL, P99_GOAL_MS, COUNT_GOAL = 0.5, 3.0, 2.0
GIB = 2**30
HEAD = (
    "| API | reads/s | fio | ratio | goal | p99 ms, cached key | idle node | idle node during fio "
    "| goal |\n|---|--:|--:|--:|---|--:|--:|--:|---|"
)


def fio(path: Path, seconds: float, *flags: str) -> dict[str, float]:
    """Return the statistics of direct reads of a file."""
    command = ["fio", "--name=read", f"--filename={path}", "--readonly", "--direct=1", *flags]
    command += ["--ioengine=libaio", f"--runtime={round(seconds * 1000)}ms", "--output-format=json"]
    return dict(json.loads(subprocess.check_output(command))["jobs"][0]["read"])


def rest_rate(node: Node, family: Family, numbers: Sequence[int]) -> float:
    """Read each key once over REST, with 256 requests in flight, and return the rate."""
    urls = node.directory / "urls"
    prefix = f"{node.url}/v1/tables/{TABLE}/keys/"
    urls.write_text("".join(f"{prefix}{family.key(number).decode()}\n" for number in numbers))
    command = ["h2load", f"-n{len(numbers)}", "-c1", "-m256", f"--input-file={urls}"]
    text = subprocess.check_output(command, text=True, timeout=TIMEOUT_S)
    found = re.search(r"([\d.]+) req/s", text)
    size = len(numbers) * family.value_bytes
    if not found or f" {len(numbers)} 2xx" not in text or f"({size}) data" not in text:
        raise ProgramError(f"unexpected responses:\n{text}")
    return float(found[1])


def cold(given: Options) -> None:
    """Compare uncached reads and counts with what the disk can do."""
    family = Family(b"key-", given.scaled(KEYS), 1000)
    print(f"cold: {family.pair_count:,} values of 1,000 bytes; a cold start before each round\n")
    if not (shutil.which("fio") and shutil.which("h2load")):
        print("skipped: it needs fio and h2load")
        return
    numbers = scattered(family.pair_count, end=given.scaled(READS))
    with Site(given) as site:
        node, idle = site.node(), idle_node(site)
        node.store_probed()
        node.load(TABLE, items_of(family))
        print(HEAD)
        for name, read in ("gRPC", Node.rate), ("REST", rest_rate):
            rounds = [read_round(node, idle, partial(read, node, family, numbers), given)
                      for _ in range(given.rounds)]  # fmt: skip
            rate, disk, ratio, p99_ms, idle_ms, fio_ms = map(median, zip(*rounds, strict=True))
            print(
                f"| {name} | {rate:,.0f} | {disk:,.0f} | {ratio:.2f} "
                f"| {verdict(ratio >= RATE_GOAL)} | {p99_ms:.2f} | {idle_ms:.2f} "
                f"| {fio_ms:.2f} | {verdict(p99_ms <= P99_GOAL_MS)} |"
            )
        rounds = [count_round(node, family, given) for _ in range(given.rounds)]
        count_s, file_s, ratio = map(median, zip(*rounds, strict=True))
        print(
            f"\ncounting {node.data_file.stat().st_size / GIB:.1f} GiB: {count_s:.2f} s; fio reads "
            f"the file in {file_s:.2f} s; ratio {ratio:.2f}: {verdict(ratio <= COUNT_GOAL)}"
        )


def read_round(
    node: Node, idle: Node, read: Callable[[], float], given: Options
) -> tuple[float, ...]:
    """Return the rates of the node and of the disk, their ratio, and the probes' p99."""
    node.restart_cold()
    with probing(node, idle) as (_, during_fio):  # they take the same processor time from both
        disk = fio(node.data_file, given.seconds / 3, "--rw=randread", "--bs=4k", "--iodepth=256")
    with probing(node, idle) as (here, beside):
        rate = read()
    p99s_ms = (one.ms(0.99) for one in (here, beside, during_fio))
    return rate, disk["iops"], rate / disk["iops"], *p99s_ms


def count_round(node: Node, family: Family, given: Options) -> tuple[float, ...]:
    """Return the durations of a count and of reading the file, and their ratio."""
    node.evict()
    disk = fio(node.data_file, given.seconds / 3, "--rw=read", "--bs=1m", "--iodepth=4")
    file_s = node.data_file.stat().st_size / disk["bw_bytes"]
    node.start()
    count_s = seconds_of(partial(node.count, TABLE, family.pair_count))
    return count_s, file_s, count_s / file_s


def scrub(node: Node) -> None:
    """Restart a node with an unlimited scrub, and wait for its first round."""
    flags, node.flags = node.flags, (*node.flags, "--scrub.max-bytes-per-second=100GiB")
    node.restart_cold()
    wait_for(lambda: node.metric("regatta_scrub_rounds_total") > 0)
    node.flags = flags


def cold_jobs(given: Options) -> None:
    """Print the durations of jobs on a cold table that was written in random order."""
    family = Family(b"key-", given.scaled(SCATTERED_KEYS), 1000)
    count, changed = family.pair_count, given.scaled(OVERWRITES)
    print(f"cold-jobs: {count:,} values of 1,000 bytes, written in random order; in seconds\n")
    with Site(given) as site:

        def filled(checkout: Path | None) -> Node:
            node = site.node("--scrub.max-bytes-per-second=0", checkout=checkout)
            node.rate(family, scattered(count), puts=True)
            return node

        jobs: dict[str, Callable[[Node], object]] = {
            "count": lambda node: node.count(TABLE, count),
            "dump": lambda node: node.ask("dump", TABLE),
            "hash": lambda node: hash_of(node, TIMEOUT_S),
            "backup": lambda node: node.ask("backup", site.new_directory()),
            "copy to a follower": lambda node: site.copy(node, TABLE, family.key(count - 1)),
            "scrub, with the start": scrub,
            f"{changed:,} overwrites": lambda node: node.rate(
                family, scattered(count, end=changed), puts=True
            ),
        }
        nodes = site.versions(filled)
        print(f"| job | {' | '.join(nodes)} |\n|---|{'--:|' * len(nodes)}")
        for name in filter(given.selects, jobs):
            times_s = []
            for node in nodes.values():
                node.restart_cold()
                times_s.append(seconds_of(partial(jobs[name], node)))
                node.stop()
            print(f"| {name} | {' | '.join(f'{one:.2f}' for one in times_s)} |")
