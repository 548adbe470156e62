"""Measures the Python client and the CLI, compared with redis-py and Redis if they are installed.

    python -m bench.client [--tls] [--rounds=15] [--only=get,get_many]

The servers run on one core and this process on another. The servers are measured alternately, and
each figure is the median of the rounds. Redis syncs every write, like Regatta, and
redis-py has its compiled parser.
REGATTA_CLIENT_GRPC=1 measures the client without its compiled modules.
"""

import argparse
import asyncio
import inspect
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from importlib.util import find_spec
from pathlib import Path
from statistics import median

from regatta_client import AsyncClient, Client
from testing.daemon import Certificate, Daemon, free_port
from testing.program import ProgramError

PAIRS = {b"key-%012d" % number: b"%0100d" % number for number in range(10_000)}
KEYS, VALUES = list(PAIRS), list(PAIRS.values())
# For each method of a store: the row title, the calls per round, and the keys per call.
MEASURES = {
    "get": ("one get after the other", 1, 1000),
    "gather": ("300 gets at once with asyncio; a pipeline", 10, 300),
    "get_many": ("get_many of 100 keys; mget", 100, 100),
    "batch": ("a batch of 10,000 puts; a pipeline", 1, 10_000),
}
ON_SERVERS_CORE = ("taskset", "--cpu-list", str(min(os.sched_getaffinity(0))))


class Regatta:
    """A Regatta node and its clients. Each read method returns the values."""

    def __init__(self, stack: ExitStack, certificate: Certificate, *, has_tls: bool) -> None:
        address = f"http{'s' * has_tls}://127.0.0.1:{free_port()}"
        node = Daemon(certificate.key_path.parent, certificate, f"--api.address={address}")
        node.command_prefix = ON_SERVERS_CORE
        node.launch()
        stack.callback(node.kill_9)
        node.wait_for_line("gRPC and REST on")
        ca = certificate.certificate_path if has_tls else None
        self.flags = [f"--address={address}", *[f"--ca={ca}"] * has_tls]
        self.table = stack.enter_context(Client(address, ca=ca)).table("bench")
        self.async_table = AsyncClient(address, ca=ca).table("bench")

    def get(self, keys: list[bytes]) -> list[bytes]:
        return [self.table.get(key).value for key in keys]

    async def gather(self, keys: list[bytes]) -> list[bytes]:
        return [pair.value for pair in await asyncio.gather(*map(self.async_table.get, keys))]

    def get_many(self, keys: list[bytes]) -> list[bytes]:
        return [pair.value for pair in self.table.get_many(keys)]

    def batch(self, keys: list[bytes]) -> None:
        with self.table.batch() as batch:
            for key in keys:
                batch.put(key, PAIRS[key])


class Redis:
    """A Redis server and its clients, with the same methods as Regatta."""

    def __init__(self, stack: ExitStack, certificate: Certificate, *, has_tls: bool) -> None:
        import redis
        import redis.asyncio

        port, ca = free_port(), str(certificate.certificate_path)
        flags = ["--port", port, "--bind", "127.0.0.1", "--dir", certificate.key_path.parent]
        flags += ["--appendonly", "yes", "--appendfsync", "always", "--save", ""]
        if has_tls:
            flags += ["--port", 0, "--tls-port", port, "--tls-auth-clients", "no"]
            flags += ["--tls-cert-file", ca, "--tls-key-file", certificate.key_path]
        command = [*ON_SERVERS_CORE, "redis-server", *map(str, flags)]
        server = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        stack.callback(server.kill)
        if not any("Ready to accept" in line for line in server.stdout):
            raise ProgramError("Redis did not start")
        options = {"ssl": True, "ssl_ca_certs": ca} if has_tls else {}
        self.client = stack.enter_context(redis.Redis("127.0.0.1", port, **options))
        self.async_client = redis.asyncio.Redis(host="127.0.0.1", port=port, **options)

    def get(self, keys: list[bytes]) -> list[bytes]:
        return [self.client.get(key) for key in keys]

    async def gather(self, keys: list[bytes]) -> list[bytes]:
        pipeline = self.async_client.pipeline(transaction=False)
        for key in keys:
            pipeline.get(key)
        return await pipeline.execute()

    def get_many(self, keys: list[bytes]) -> list[bytes]:
        return self.client.mget(keys)

    def batch(self, keys: list[bytes]) -> None:
        pipeline = self.client.pipeline(transaction=False)
        for key in keys:
            pipeline.set(key, PAIRS[key])
        pipeline.execute()


def took_us(runner: asyncio.Runner, call: Callable, repeats: int, key_count: int) -> float:
    """Return the time per key. Raises ProgramError for a wrong value."""
    keys = KEYS[:key_count]

    async def awaited() -> list:
        return [await call(keys) for _ in range(repeats)]

    began_s = time.perf_counter()
    if inspect.iscoroutinefunction(call):
        responses = runner.run(awaited())
    else:
        responses = [call(keys) for _ in range(repeats)]
    took_s = time.perf_counter() - began_s
    if any(values not in (None, VALUES[:key_count]) for values in responses):
        raise ProgramError(f"{call.__qualname__} returned wrong values")
    return took_s * 1e6 / repeats / key_count


def command_ms(node: Regatta, rounds: int) -> tuple[float, float]:
    """Return the total run time of `regatta get`, and that of an empty Python program."""
    command = [Path(sys.executable).with_name("regatta"), "get", "bench", KEYS[0], *node.flags]
    times: tuple[list[float], list[float]] = [], []
    for _ in range(rounds):
        for words, value, taken in (
            (command, VALUES[0], times[0]),
            ([sys.executable, "-c", ""], b"", times[1]),
        ):
            began_s = time.perf_counter()
            if subprocess.check_output(words) != value:
                raise ProgramError("regatta get printed a wrong value")
            taken.append((time.perf_counter() - began_s) * 1000)
    return median(times[0]), median(times[1])


@contextmanager
def stores(*, has_tls: bool) -> Iterator[list]:
    """Start the servers and load all keys."""
    has_redis = find_spec("redis") and find_spec("hiredis") and shutil.which("redis-server")
    if not has_redis:
        needs = "redis-server and `pip install redis hiredis`"
        print(f"SKIPPED Redis: it needs {needs}", file=sys.stderr)
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        certificate = Certificate.make(Path(directory))
        kinds = [Regatta, Redis] if has_redis else [Regatta]
        found = [kind(stack, certificate, has_tls=has_tls) for kind in kinds]
        os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
        for store in found:
            store.batch(KEYS)
        yield found


def main() -> None:
    """Print a table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tls", action="store_true")
    parser.add_argument("--rounds", type=int, default=15)
    parser.add_argument("--only", default=",".join([*MEASURES, "command"]))
    options = parser.parse_args()
    chosen = options.only.split(",")
    with stores(has_tls=options.tls) as found, asyncio.Runner() as runner:
        print("| µs for each key | regatta | redis | ratio |\n|---|--:|--:|--:|")
        for name in filter(chosen.__contains__, MEASURES):
            title, *counts = MEASURES[name]
            rounds = [
                [took_us(runner, getattr(store, name), *counts) for store in found]
                for _ in range(options.rounds)
            ]
            cells = [f"{median(times):.2f}" for times in zip(*rounds, strict=True)]
            cells += (
                [f"{median(ours / theirs for ours, theirs in rounds):.2f}"]
                if found[1:]
                else ["", ""]
            )
            print(f"| {title} | {' | '.join(cells)} |", flush=True)
        if "command" in chosen:
            whole_ms, python_ms = command_ms(found[0], options.rounds)
            print(f"\nregatta get: {whole_ms:.0f} ms; Python startup alone: {python_ms:.0f} ms")


if __name__ == "__main__":
    main()
