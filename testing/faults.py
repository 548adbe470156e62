"""Injects faults into daemons under load: kills, stops, pauses, lost disks and partitions.

A fault is a context manager that takes the driver. It injects the fault on entry, yields a
description, and recovers on exit. It need not wait until a restarted node serves.
"""

import os
import random
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path

import grpc
from google.protobuf.message import Message

from regatta.pb.regatta_pb2 import (
    ListMembersRequest,
    ReplaceMemberRequest,
    ResetRequest,
    ResetResponse,
)
from testing.daemon import Daemon, unary
from testing.network import Line, Network
from testing.nodes import call_members, hash_of, make_joining_node, make_nodes, set_members
from testing.program import ProgramError
from testing.waiting import TIMEOUT_S, wait_until

SMALL_DISK_MIB = 192
SMALL_DISK_NODE = 3  # full_disk() expects this node on a small disk
DURATION_S = 0.3, 3.0  # the range for the duration of a fault
REST_S = 0.0, 2.0  # between two faults

Fault = Callable[["Driver"], AbstractContextManager[str]]


class Driver:
    """Injects faults into a set of nodes. A seed determines its random choices."""

    def __init__(
        self,
        nodes: dict[int, Daemon],
        seed: int,
        network: Network | None = None,
        targets: Sequence[int] = (),
    ) -> None:
        """Drive *nodes*, by id. Membership changes update this dictionary in place.

        Network faults need *network*. *targets* restricts faults to some nodes; an id that is
        repeated is chosen more often.
        """
        self.nodes, self.network, self._targets = nodes, network, targets
        self.all = dict(nodes)  # includes former and joining members
        self.random = random.Random(seed)
        self.history: dict[float, str] = {}  # descriptions of faults by start time
        # Stops and resets that failed. That is legitimate while a node recovers from another fault.
        self.failed_requests: list[str] = []

    def start(self) -> None:
        """Start all nodes and wait until they serve."""
        for node in self.nodes.values():
            node.launch()
        self.wait_until_serving()

    def wait_until_serving(self) -> None:
        """Wait until all nodes serve. Raises ProgramError if one has exited."""
        for node in self.nodes.values():
            node.wait_until_serving()

    def wait_for_equal_hashes(self) -> None:
        """Wait until all nodes have the same data."""
        nodes = self.nodes.values()
        wait_until(lambda: len({hash_of(node, TIMEOUT_S) for node in nodes}) == 1, "equal hashes")

    def run(self, faults: Sequence[Fault], seconds: float) -> None:
        """Inject random *faults* one by one for *seconds*, then wait until all nodes serve."""
        end_s = time.monotonic() + seconds
        while (start_s := time.monotonic()) < end_s:
            with self.random.choice(faults)(self) as description:
                self.history[start_s] = description
                time.sleep(self.random.uniform(*DURATION_S))
            time.sleep(self.random.uniform(*REST_S))
        self.wait_until_serving()

    def inject(self, fault: Fault) -> None:
        """Inject one fault, recover at once, and wait until all nodes serve."""
        with fault(self):
            pass
        self.wait_until_serving()

    def pick(self) -> int:
        """Return the id of a node for the next fault. A target must be running."""
        running = [number for number in self._targets if self.nodes[number].is_running()]
        if self._targets and not running:
            raise ProgramError("none of the targets is running")
        return self.random.choice(running or list(self.nodes))

    def pick_to_lose(self) -> int:
        """Return the id of a node that may lose its data."""
        if self._targets:
            return self.pick()
        # Until the last lost node has been replaced, a second loss would break the quorum.
        self.wait_for_members(*self.nodes)
        return self.random.choice([number for number in self.nodes if number != SMALL_DISK_NODE])

    def lines_of(self, number: int) -> list[tuple[int, int]]:
        """Return the (caller, called) keys of all network lines from and to a node."""
        return [pair for pair in self.network.lines if number in pair]

    def address(self, number: int) -> str:
        """Return the address at which peers reach a node."""
        return f"127.0.0.1:{self.network.port(number, number)}"

    def launch_new_node(self) -> int:
        """Launch a node that knows the current members; return its id."""
        number = max(self.all) + 1
        node = self.all[number] = make_joining_node(list(self.nodes.values()), number)
        self.network.add(number, node.raft_port)
        members = ",".join(f"{other}={self.address(other)}" for other in self.nodes)
        node.flags = (
            f"--raft.node-id={number}",
            f"--raft.address={self.address(number)}",
            f"--raft.listen-address=127.0.0.1:{node.raft_port}",
            f"--raft.initial-members={members}",
        )
        node.launch()
        return number

    def admit(self, number: int) -> None:
        """Wait until a new node serves, and make it available to clients."""
        self.all[number].wait_until_serving()
        self.nodes[number] = self.all[number]

    def change_members(self, method: str, request: Message) -> None:
        """Call a method of regatta.v1.Members on random nodes until one accepts it."""

        def is_accepted() -> bool:
            try:
                call_members(self.random.choice(list(self.nodes.values())), method, request)
            except grpc.RpcError as error:
                return "is a member already" in (error.details() or "")
            return True

        wait_until(is_accepted, f"{method} of members")

    def replace(self, old: int, new: int) -> None:
        """Replace member *old* by the launched node *new*."""
        request = ReplaceMemberRequest(id=old, new_id=new, new_address=self.address(new))
        self.change_members("Replace", request)
        self.admit(new)

    def wait_for_members(self, *numbers: int) -> None:
        """Wait until the cluster and all of its tables have exactly these members."""

        def is_complete() -> bool:
            with suppress(grpc.RpcError):
                node = next(iter(self.nodes.values()))
                members = call_members(node, "List", ListMembersRequest()).members
                unfinished = any(member.unfinished_count for member in members)
                return not unfinished and {member.id for member in members} == set(numbers)
            return False

        wait_until(is_complete, f"the members {numbers}")


@contextmanager
def proxied_cluster(
    directory: Path, seed: int, *flags: str, targets: Sequence[int] = ()
) -> Iterator[Driver]:
    """Yield a driver of three nodes behind proxies, not yet started. Kill all nodes on exit."""
    # The outages that fault runs report are those of the default election timeout.
    nodes = dict(enumerate(make_nodes(directory, 3, *flags, short_elections=False), 1))
    network = Network({number: node.raft_port for number, node in nodes.items()})
    set_members(list(nodes.values()), network.port)
    driver = Driver(nodes, seed, network, targets)
    try:
        yield driver
    finally:
        for node in driver.all.values():
            node.kill_9()
        network.close()


@contextmanager
def under_load(workers: Iterable[Callable[[threading.Event], None]]) -> Iterator[None]:
    """Run each worker in a thread, and set its event on exit. Re-raise the error of a worker."""
    stop, workers = threading.Event(), list(workers)
    with ThreadPoolExecutor(len(workers)) as pool:
        futures = [pool.submit(worker, stop) for worker in workers]
        try:
            yield
        finally:
            stop.set()
            for future in futures:
                future.result()


# Processes.


@contextmanager
def killed(driver: Driver, *numbers: int) -> Iterator[str]:
    """Kill the given nodes, or a random one, with SIGKILL."""
    numbers = numbers or (driver.pick(),)
    for number in numbers:
        driver.nodes[number].kill_9()
    yield f"node{'s' * (len(numbers) > 1)} {', '.join(map(str, numbers))} killed"
    for number in numbers:
        driver.nodes[number].launch()


@contextmanager
def all_killed(driver: Driver) -> Iterator[str]:
    """Kill all nodes at once."""
    with killed(driver, *driver.nodes):
        yield "all killed"


@contextmanager
def restarted(driver: Driver) -> Iterator[str]:
    """Stop a node with SIGTERM."""
    number = driver.pick()
    if code := driver.nodes[number].stop():
        driver.failed_requests.append(f"node {number} stopped with exit code {code}")
    yield f"node {number} stopped"
    driver.nodes[number].launch()


@contextmanager
def all_restarted(driver: Driver) -> Iterator[str]:
    """Restart one node at a time, as in a rolling upgrade."""
    for node in driver.nodes.values():
        with suppress(ProgramError):
            node.wait_until_serving()
    for node in driver.nodes.values():
        node.stop()
        with suppress(TimeoutError, ProgramError):
            node.start()
    yield "all restarted in turn"


@contextmanager
def paused(driver: Driver) -> Iterator[str]:
    """Pause a node with SIGSTOP."""
    number = driver.pick()
    process = driver.nodes[number].process
    process.send_signal(signal.SIGSTOP)
    yield f"node {number} paused"
    process.send_signal(signal.SIGCONT)


# Data.


@contextmanager
def reset(driver: Driver) -> Iterator[str]:
    """Make a node discard its tables and fetch snapshots from its peers."""
    number = driver.pick()
    with driver.nodes[number].channel() as channel:
        method = unary(channel, "regatta.v1.Maintenance", "Reset", ResetResponse)
        call = method.future(ResetRequest(), timeout=TIMEOUT_S)
        yield f"node {number} reset"
        if call.exception():
            driver.failed_requests.append(f"the reset of node {number} failed: {call.details()}")


@contextmanager
def replaced(driver: Driver) -> Iterator[str]:
    """Lose a node permanently, and replace it."""
    old = driver.pick_to_lose()
    driver.nodes.pop(old).kill_9()
    new = driver.launch_new_node()
    yield f"node {old} lost and replaced by node {new}"
    driver.replace(old, new)


@contextmanager
def wiped(driver: Driver) -> Iterator[str]:
    """Delete the directories of a node."""
    old = driver.pick_to_lose()
    driver.nodes[old].kill_9()
    for directory in driver.nodes[old].environments():
        shutil.rmtree(directory)
    yield from _run_until_replaced(driver, old, "wiped")


@contextmanager
def put_back(driver: Driver) -> Iterator[str]:
    """Replace the directories of a node by an older copy."""
    old = driver.pick_to_lose()
    node = driver.nodes[old]
    node.kill_9()
    copies = {path: path.with_name(f"{path.name}-copy") for path in node.environments()}
    for directory, copy in copies.items():
        shutil.copytree(directory, copy)
    with suppress(ProgramError):  # a node that never served has acknowledged nothing new
        node.start()
    time.sleep(driver.random.uniform(1.0, 4.0))
    node.kill_9()
    for directory, copy in copies.items():
        shutil.rmtree(directory)
        copy.rename(directory)
    yield from _run_until_replaced(driver, old, "rolled back to an old copy")


def _run_until_replaced(driver: Driver, old: int, what: str) -> Iterator[str]:
    """Launch a node that has lost data. Clients keep using it until it is replaced."""
    node = driver.nodes[old]
    node.launch()
    new = driver.launch_new_node()
    yield f"node {old} {what} and replaced by node {new}"
    del driver.nodes[old]
    driver.replace(old, new)
    node.kill_9()


# Network.


@contextmanager
def blocked(driver: Driver, pairs: Sequence[tuple[int, int]], what: str) -> Iterator[str]:
    """Block the lines of *pairs*; *what* is the description."""
    driver.network.do(Line.block, *pairs)
    yield what
    driver.network.do(Line.unblock, *pairs)


def isolated(driver: Driver) -> AbstractContextManager[str]:
    """Partition a node from all others."""
    number = driver.pick()
    return blocked(driver, driver.lines_of(number), f"node {number} isolated")


def deaf_or_mute(driver: Driver) -> AbstractContextManager[str]:
    """Block either the incoming or the outgoing connections of a node."""
    number, end = driver.pick(), driver.random.randrange(2)
    pairs = [pair for pair in driver.lines_of(number) if pair[end] == number]
    return blocked(driver, pairs, f"node {number} {('mute', 'deaf')[end]}")


def bridged(driver: Driver) -> AbstractContextManager[str]:
    """Partition two nodes from each other, but not from the rest."""
    one, other = driver.random.sample(list(driver.nodes), 2)
    return blocked(driver, [(one, other), (other, one)], f"nodes {one} and {other} partitioned")


@contextmanager
def slow(driver: Driver) -> Iterator[str]:
    """Delay all traffic of a node."""
    number, delay_s = driver.pick(), driver.random.uniform(0.02, 0.2)
    driver.network.do(lambda line: setattr(line, "delay_s", delay_s), *driver.lines_of(number))
    yield f"node {number} delayed by {1000 * delay_s:.0f} ms"
    driver.network.heal()


@contextmanager
def cut(driver: Driver) -> Iterator[str]:
    """Break all connections. Nodes may reconnect at once."""
    driver.network.do(Line.cut)
    yield "all connections broken"


# Disks.


def _inject_into_syncs(node: Daemon, fault: str) -> subprocess.Popen[bytes]:
    """Attach strace to a node; *fault* is in the syntax of its inject option."""
    options = "-f", "-o", os.devnull, "-e", f"inject=fdatasync:{fault}", "-p", str(node.process_id)
    return subprocess.Popen(["strace", *options], stderr=subprocess.DEVNULL)


@contextmanager
def slow_disk(driver: Driver) -> Iterator[str]:
    """Delay each sync of a node. Needs strace."""
    number, delay_ms = driver.pick(), driver.random.choice((20, 200, 1500))
    tracer = _inject_into_syncs(driver.nodes[number], f"delay_enter={1000 * delay_ms}")
    yield f"node {number} has a sync latency of {delay_ms} ms"
    tracer.terminate()
    tracer.wait()


@contextmanager
def broken_disk(driver: Driver) -> Iterator[str]:
    """Fail the syncs of a node, then restart it. Needs strace."""
    number = driver.pick()
    tracer = _inject_into_syncs(driver.nodes[number], "error=EIO")
    yield f"node {number} has a broken disk"
    with killed(driver, number):
        tracer.wait()


@contextmanager
def full_disk(driver: Driver) -> Iterator[str]:
    """Fill the disk of SMALL_DISK_NODE. Needs on_small_disk()."""
    node = driver.nodes[SMALL_DISK_NODE]
    node.wait_until_serving()  # a node cannot start on a full disk
    ballast = fill(node.directory)
    yield "a full disk"
    ballast.unlink()


@contextmanager
def on_small_disk(node: Daemon) -> Iterator[bool]:
    """Mount a small tmpfs on the directory of a node; yield whether that was permitted."""
    command = ["mount", "-t", "tmpfs", "-o", f"size={SMALL_DISK_MIB}m", "none", node.directory]
    may_mount = os.geteuid() == 0 and shutil.which("mount") is not None
    is_mounted = may_mount and subprocess.call(command, stderr=subprocess.DEVNULL) == 0
    try:
        yield is_mounted
    finally:
        if is_mounted:
            node.kill_9()
            subprocess.run(["umount", "--lazy", node.directory], check=True)


def fill(disk: Path) -> Path:
    """Use up the free space of a mount point; return the file that occupies it."""
    assert os.path.ismount(disk), "not a mount point: this would fill the machine's own disk"
    ballast = disk / "ballast"
    with suppress(OSError), ballast.open("wb", buffering=0) as file:
        while file.write(bytes(1 << 20)):
            pass
    return ballast
