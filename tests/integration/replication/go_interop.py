"""Runs Go Regatta as leader cluster and as follower cluster, with every write that it supports.

    python -m tests.integration.replication.go_interop PROGRAM [--writes=100000]

Prints the number of matching keys after each step, and fails if any differ.
"""

import argparse
import random
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

from regatta_client import Client, Delete, Key, Put, RegattaError, Table
from testing.daemon import Certificate, free_port
from testing.program import Program
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.replication.clusters import Site, wait_for_state, write_anything

NAME, WRITERS = "table", 32
QUICKLY = "poll-interval=200ms", "reconcile-interval=1s", "lease-interval=1s"


def start_go_regatta(site: Site, program: str, port: int, *flags: str) -> Client:
    (place := site.directory / flags[0]).mkdir()
    raft, running = f"127.0.0.1:{free_port()}", Program(place)
    running.run(
        [
            *(program, *flags, f"--api.address=https://127.0.0.1:{port}"),
            f"--api.cert-filename={site.certificate.certificate_path}",
            f"--api.key-filename={site.certificate.key_path}",
            *(f"--raft.address={raft}", f"--raft.initial-members=1={raft}"),
            f"--rest.address=http://127.0.0.1:{free_port()}",
            f"--memberlist.address=127.0.0.1:{free_port()}",
            *(f"--raft.node-host-dir={place}/raft", f"--raft.state-machine-dir={place}/data"),
        ]
    )
    site.stack.callback(running.kill_9)
    return site.stack.enter_context(
        Client(f"localhost:{port}", ca=site.certificate.certificate_path, timeout_s=TIMEOUT_S)
    )


def write_plainly(table: Table, draw: random.Random) -> None:
    """Send a write that both implementations support."""
    key, other = (f"pair {draw.randrange(draw.choice([20, 20_000])):05}" for _ in range(2))
    value = str(draw.randrange(3))
    condition = draw.choice([Key(key) == value, Key(key) > value, Key(other) != value])
    draw.choices(
        [
            lambda: table.put(key, value * draw.choice([1, 1, 1, 2000])),
            lambda: table.delete(key),
            lambda: table.delete_range(start=key, end=f"{key[:-1]}~"),
            lambda: table.txn(
                when=condition,
                then=[Put(other, "1"), Delete(key)],
                otherwise=[Put(key, "2"), Put(other, "0")],
            ),
        ],
        [60, 8, 1, 31],
    )[0]()


def write_mixed(table: Table, draw: random.Random) -> None:
    (write_anything if draw.random() < 0.2 else write_plainly)(table, draw)


def write_many(there: Client, write: Callable[[Table, random.Random], None], count: int) -> None:
    def run(seed: int) -> None:
        draw = random.Random(seed)
        for _ in range(count // WRITERS):
            write(there.table(NAME), draw)

    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(run, range(count, count + WRITERS)))


def pairs_of(client: Client) -> dict[bytes, bytes] | None:
    with suppress(RegattaError):
        return dict(client.table(NAME).items())
    return None


def compare(there: Client, here: Client, step: str) -> None:
    begun_s, expected = time.monotonic(), pairs_of(there)
    assert expected
    wait_until(
        lambda: pairs_of(here) == expected,
        lambda: f"{step}: {len(expected.items() ^ (pairs_of(here) or {}).items())} differ",
    )
    size, took_s = sum(map(len, expected.values())), time.monotonic() - begun_s
    print(f"  {step}: {len(expected):,} keys, {size:,} bytes, equal after {took_s:.1f} s")


def create(there: Client) -> None:
    def try_once() -> bool:
        with suppress(RegattaError):
            there.tables.create(NAME)
        return pairs_of(there) is not None

    wait_until(try_once, "the table")


def backups(site: Site, program: str, port: int) -> Callable[[str], object]:
    """Return a function that runs Go Regatta's `backup` or `restore` against a leader cluster."""
    (place := site.directory / "backup").mkdir()
    ca = site.certificate.certificate_path
    flags = f"--address=localhost:{port}", f"--ca={ca}", f"--dir={place}"
    return lambda command: subprocess.run(
        [program, command, *flags], check=True, capture_output=True
    )


def run_steps(
    there: Client,
    run: Callable[[str], object],
    follow: Callable[[], Client],
    write: Callable[[Table, random.Random], None],
    count: int,
    replaced: Callable[[Client], None],
) -> None:
    """*replaced* performs the operator's action on the follower after the table is replaced."""
    create(there)
    write_many(there, write, count // 2)
    compare(there, here := follow(), f"initial copy after {count // 2:,} writes")
    write_many(there, write, count // 2 + 1)
    compare(there, here, f"{count // 2:,} more")
    here.table(NAME).put("passed on", "1")
    assert here.table(NAME)["passed on"] == b"1"
    compare(there, here, "forwarded write")
    run("backup")
    there.tables.delete(NAME)
    create(there)
    write_many(there, write, count // 50)
    replaced(here)
    compare(there, here, "deleted and recreated")
    run("restore")
    replaced(here)
    write_many(there, write, count // 100)
    compare(there, here, "restored")


def let_it_follow(site: Site, program: str, count: int) -> None:
    print("Go Regatta as follower cluster")
    site.start(core := site.node("core"))
    flags = [f"--replication.{one}" for one in (*QUICKLY, "cert-filename=", "key-filename=")]
    flags += [f"--replication.leader-address=https://localhost:{core.port}"]
    flags += [f"--replication.ca-filename={site.certificate.certificate_path}"]
    run_steps(
        *(site.client(core), backups(site, program, core.port)),
        lambda: start_go_regatta(site, program, free_port(), "follower", *flags),
        *(write_mixed, count, lambda _: None),
    )


def follow_it(site: Site, program: str, count: int) -> None:
    print("Go Regatta as leader cluster")
    port, address = free_port(), f"http://127.0.0.1:{free_port()}"

    def follow() -> Client:
        site.start(node := site.node("region", f"--replication.leader-address={address}"))
        return site.client(node)

    def copy_anew(here: Client) -> None:
        wait_for_state(here, NAME, "has changes that the leader has lost")
        here.tables.delete(NAME)

    there = start_go_regatta(site, program, port, "leader", f"--replication.address={address}")
    run_steps(there, backups(site, program, port), follow, write_plainly, count, copy_anew)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tests.integration.replication.go_interop", description=__doc__
    )
    parser.add_argument("program")
    parser.add_argument("--writes", type=int, default=100_000)
    options = parser.parse_args()
    for direction in let_it_follow, follow_it:
        with tempfile.TemporaryDirectory() as place, ExitStack() as stack:
            site = Site(Path(place), Certificate.make(Path(place)), stack)
            direction(site, options.program, options.writes)


if __name__ == "__main__":
    main()
