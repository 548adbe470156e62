"""What is done to a cluster while clients use it. Each fault lasts for a while, and is undone."""

import os
import random
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from contextlib import contextmanager
from contextlib import suppress
from pathlib import Path

import grpc
from google.protobuf.message import Message

from regatta.pb.regatta_pb2 import ListMembersRequest
from regatta.pb.regatta_pb2 import ReplaceMemberRequest
from regatta.pb.regatta_pb2 import ResetRequest
from regatta.pb.regatta_pb2 import ResetResponse
from testing.daemon import Daemon
from testing.daemon import unary
from testing.nodes import call_members
from testing.nodes import make_joining_node
from testing.program import ProgramError
from testing.waiting import wait_until
from tests.needs import can_trace
from tests.nemesis.network import Line
from tests.nemesis.network import Network

small_disk_mib = 192


class Scene:
    """A cluster and its network, and a source of chance that a seed decides."""

    def __init__(self, nodes: dict[int, Daemon], network: Network, seed: int) -> None:
        """Some of *nodes* are replaced by others in there."""
        self.nodes = nodes
        self.all = dict(nodes)  # also those that have left, and those on their way in
        self.network = network
        self.draw = random.Random(seed)
        self.done: dict[float, str] = {}  # by the time when it began
        self.faults = FAULTS.copy()
        if can_trace():
            self.faults += [slow_disk, broken_disk]
        self.small_disk = nodes[3].directory
        if os.path.ismount(self.small_disk):
            self.faults.append(full_disk)

    def one(self) -> int:
        """Return any node."""
        return self.draw.choice(list(self.nodes))

    def one_to_lose(self) -> int:
        """Return any node but the one with a small disk, once the last one that was lost has left.

        Two of three voters would be lost otherwise.
        """
        wait_until(self._has_all_members, "the end of the last change of members")
        return self.draw.choice([node for node in self.nodes if node != 3])

    def _has_all_members(self) -> bool:
        with suppress(grpc.RpcError):
            members = call_members(self.nodes[3], "List", ListMembersRequest()).members
            unfinished = sum(one.unfinished_count for one in members)
            return not unfinished and {one.id for one in members} == self.nodes.keys()
        return False

    def pairs_of(self, node: int) -> list[tuple[int, int]]:
        """Return all lines that lead from a node or to it."""
        return [pair for pair in self.network.lines if node in pair]


def join(scene: Scene) -> int:
    """Start a node that knows the others; return its number."""
    number, known = max(scene.all) + 1, dict(scene.nodes)
    node = scene.all[number] = make_joining_node(list(known.values()), number)
    scene.network.add(number, node.raft_port)
    members = ",".join(f"{one}=127.0.0.1:{scene.network.port(number, one)}" for one in known)
    node.flags = (
        f"--raft.node-id={number}",
        f"--raft.address=127.0.0.1:{scene.network.port(number, number)}",
        f"--raft.listen-address=127.0.0.1:{node.raft_port}",
        f"--raft.initial-members={members}",
    )
    node.launch()
    return number


def welcome(scene: Scene, number: int) -> None:
    """Let clients use a node that has joined, once it serves."""
    scene.all[number].wait_until_serving()
    scene.nodes[number] = scene.all[number]


def ask(scene: Scene, method: str, request: Message) -> None:
    """Have the members changed, through any node that takes it."""

    def is_done() -> bool:
        try:
            call_members(scene.draw.choice(list(scene.nodes.values())), method, request)
        except grpc.RpcError as error:
            return "is a member already" in (error.details() or "")
        return True

    wait_until(is_done, f"{method} of members")


def replace(scene: Scene, old: int, new: int) -> None:
    """Have a node that was started take the place of one that is to be no more."""
    address = f"127.0.0.1:{scene.network.port(new, new)}"
    ask(scene, "Replace", ReplaceMemberRequest(id=old, new_id=new, new_address=address))
    welcome(scene, new)


@contextmanager
def replaced(scene: Scene) -> Iterator[str]:
    """Lose a node for good, and have another one take its place."""
    old = scene.one_to_lose()
    scene.nodes.pop(old).kill_9()
    new = join(scene)
    yield f"node {old} lost, and node {new} in its place"
    replace(scene, old, new)


@contextmanager
def forgetful(scene: Scene, old: int, what: str) -> Iterator[str]:
    """Start a node again that has lost data; clients ask it until another one takes its place."""
    node = scene.nodes[old]
    node.launch()
    new = join(scene)
    yield f"node {old} {what}, and node {new} in its place"
    scene.nodes.pop(old)
    replace(scene, old, new)
    node.kill_9()


@contextmanager
def wiped(scene: Scene) -> Iterator[str]:
    """Lose what a node has on its disk."""
    old = scene.one_to_lose()
    node = scene.nodes[old]
    node.kill_9()
    for directory in node.environments():
        shutil.rmtree(directory)
    with forgetful(scene, old, "wiped") as said:
        yield said


@contextmanager
def put_back(scene: Scene) -> Iterator[str]:
    """Give a node an old copy of its disk."""
    old = scene.one_to_lose()
    node = scene.nodes[old]
    node.kill_9()
    directories = {path: path.with_name(f"{path.name}-copy") for path in node.environments()}
    for directory, copy in directories.items():
        shutil.copytree(directory, copy)
    node.launch()
    with suppress(ProgramError):  # before that it promises nothing that the copy could lack
        node.wait_until_serving()
    time.sleep(scene.draw.uniform(1.0, 4.0))
    node.kill_9()
    for directory, copy in directories.items():
        shutil.rmtree(directory)
        copy.rename(directory)
    with forgetful(scene, old, "put back to an old copy") as said:
        yield said


@contextmanager
def killed(scene: Scene) -> Iterator[str]:
    """Kill a node with SIGKILL, and start it again."""
    node = scene.one()
    scene.nodes[node].kill_9()
    yield f"node {node} killed"
    scene.nodes[node].launch()


@contextmanager
def all_killed(scene: Scene) -> Iterator[str]:
    """Kill all nodes at once."""
    for node in scene.nodes.values():
        node.kill_9()
    yield "all killed"
    for node in scene.nodes.values():
        node.launch()


@contextmanager
def restarted(scene: Scene) -> Iterator[str]:
    """Stop a node as an operator does."""
    node = scene.one()
    scene.nodes[node].stop()
    yield f"node {node} stopped"
    scene.nodes[node].launch()


@contextmanager
def paused(scene: Scene) -> Iterator[str]:
    """Have a process stand still: its clock goes on, and all that it has waits."""
    node = scene.one()
    process = scene.nodes[node].process_id
    os.kill(process, signal.SIGSTOP)
    yield f"node {node} paused"
    with suppress(ProcessLookupError):
        os.kill(process, signal.SIGCONT)


@contextmanager
def isolated(scene: Scene) -> Iterator[str]:
    """Cut a node off from all others."""
    node = scene.one()
    scene.network.do(Line.block, *scene.pairs_of(node))
    yield f"node {node} cut off"
    scene.network.heal()


@contextmanager
def deaf_or_mute(scene: Scene) -> Iterator[str]:
    """Let messages through in one direction only: to a node, or from it."""
    node, end = scene.one(), scene.draw.randrange(2)
    scene.network.do(Line.block, *[pair for pair in scene.pairs_of(node) if pair[end] == node])
    yield f"node {node} {('mute', 'deaf')[end]}"
    scene.network.heal()


@contextmanager
def bridged(scene: Scene) -> Iterator[str]:
    """Have two nodes hear each other no more, but both a third one."""
    one, other = scene.draw.sample(list(scene.nodes), 2)
    scene.network.do(Line.block, (one, other), (other, one))
    yield f"nodes {one} and {other} apart"
    scene.network.heal()


@contextmanager
def slow(scene: Scene) -> Iterator[str]:
    """Delay all that goes to a node and comes from it."""
    node = scene.one()
    delay_s = scene.draw.uniform(0.02, 0.2)

    def delay(line: Line) -> None:
        line.delay_s = delay_s

    scene.network.do(delay, *scene.pairs_of(node))
    yield f"node {node} {1000 * delay_s:.0f} ms away"
    scene.network.heal()


@contextmanager
def cut(scene: Scene) -> Iterator[str]:
    """Break all connections, which may begin anew at once."""
    scene.network.do(Line.cut)
    yield "all connections broken"


@contextmanager
def all_restarted(scene: Scene) -> Iterator[str]:
    """Stop and start one node after the other, as for a new version, while all others serve."""
    for node in scene.nodes.values():
        with suppress(ProgramError):
            node.wait_until_serving()
    for node in scene.nodes.values():
        node.stop()
        node.launch()
        with suppress(TimeoutError, ProgramError):
            node.wait_until_serving()
    yield "all restarted in turn"


@contextmanager
def reset(scene: Scene) -> Iterator[str]:
    """Have a node take all its tables anew from others."""
    node = scene.one()
    with scene.nodes[node].channel() as channel:
        call = unary(channel, "regatta.v1.Maintenance", "Reset", ResetResponse)
        asked = call.future(ResetRequest(), timeout=20)
        yield f"node {node} reset"
        with suppress(grpc.RpcError):
            asked.result()


def injected(process: int, fault: str) -> subprocess.Popen[bytes]:
    """Have syncs of a process go wrong, as strace says it."""
    return subprocess.Popen(
        ["strace", "-f", "-o", "/dev/null", "-e", f"inject=fdatasync:{fault}", "-p", str(process)],
        stderr=subprocess.DEVNULL,
    )


@contextmanager
def slow_disk(scene: Scene) -> Iterator[str]:
    """Have each sync of a node take long."""
    node = scene.one()
    delay_ms = scene.draw.choice((20, 200, 1500))
    tracer = injected(scene.nodes[node].process_id, f"delay_enter={1000 * delay_ms}")
    yield f"node {node} has a disk that takes {delay_ms} ms"
    tracer.terminate()
    tracer.wait()


@contextmanager
def broken_disk(scene: Scene) -> Iterator[str]:
    """Have the next sync of a node fail: it may not go on, and is started anew."""
    node = scene.one()
    tracer = injected(scene.nodes[node].process_id, "error=EIO")
    yield f"node {node} has a broken disk"
    scene.nodes[node].kill_9()
    tracer.wait()
    scene.nodes[node].launch()


@contextmanager
def on_small_disk(node: Daemon) -> Iterator[bool]:
    """Give a node a disk of its own, and tell whether that is allowed."""
    command = ["mount", "-t", "tmpfs", "-o", f"size={small_disk_mib}m", "none", node.directory]
    may_mount = os.geteuid() == 0 and shutil.which("mount") is not None
    is_mounted = may_mount and subprocess.call(command, stderr=subprocess.DEVNULL) == 0
    try:
        yield is_mounted
    finally:
        if is_mounted:
            node.kill_9()
            subprocess.run(["umount", "--lazy", node.directory], check=True)


def fill(disk: Path) -> Path:
    """Take all room that is left there; return the file that has it."""
    assert os.path.ismount(disk), "that would fill this machine's own disk"
    ballast = disk / "ballast"
    with suppress(OSError), ballast.open("wb", buffering=0) as file:
        while file.write(bytes(1 << 20)):
            pass
    return ballast


@contextmanager
def full_disk(scene: Scene) -> Iterator[str]:
    """Fill the disk of the node that has a small one."""
    scene.nodes[3].wait_until_serving()  # it can't start without room
    ballast = fill(scene.small_disk)
    yield "a full disk"
    ballast.unlink()


FAULTS: list[Callable[[Scene], AbstractContextManager[str]]] = [
    *(killed, killed, all_killed, restarted, all_restarted, paused, paused, reset, replaced),
    *(wiped, put_back),
    *(isolated, isolated, deaf_or_mute, deaf_or_mute, bridged, slow, cut),
]


def rage(scene: Scene, seconds: float) -> None:
    """Do one thing after the other for so long."""
    end_s = time.monotonic() + seconds
    while (begin_s := time.monotonic()) < end_s:
        with scene.draw.choice(scene.faults)(scene) as what:
            scene.done[begin_s] = what
            time.sleep(scene.draw.uniform(0.3, 3.0))
        time.sleep(scene.draw.uniform(0.0, 2.0))
