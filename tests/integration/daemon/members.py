"""Runs member commands, and replaces nodes."""

import subprocess

from regatta.cluster.members import reconciler
from regatta.pb.regatta_pb2 import ListMembersRequest, MemberStatus
from testing.daemon import Daemon
from testing.nodes import call_members, make_joining_node
from testing.waiting import TIMEOUT_S

# A node that takes no checkpoint until it stops.
WITHOUT_CHECKPOINTS = """\
import sys
from regatta.base import limits
limits.checkpoint_interval_s = 1000.0
from regatta.cli.main import main
sys.exit(main())"""
PATCHED = """\
import sys
from regatta.cluster.members import reconciler
from regatta.cluster.peer import identity
identity.features = {features}
reconciler.poll_s = {poll_s}
from regatta.cli.main import main
sys.exit(main())"""


def members(node: Daemon) -> dict[int, MemberStatus]:
    """Return the members as seen by *node*, keyed by ID."""
    listed = call_members(node, "List", ListMembersRequest())
    return {member.id: member for member in listed.members}


def command(node: Daemon, *arguments: object) -> subprocess.CompletedProcess[str]:
    """Run `regatta members` against a node."""
    return subprocess.run(
        node.asking("members", *arguments),
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


def change(node: Daemon, *arguments: object) -> str:
    """Run `regatta members`, wait until all tables have applied the change; return the output."""
    done = command(node, *arguments, "--wait")
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def is_known(nodes: list[Daemon]) -> bool:
    """Return whether the catalogue lists all nodes, and each has reported its version."""
    found = members(nodes[0])
    return len(found) == len(nodes) and all(one.version for one in found.values())


def put_in_place(nodes: list[Daemon], asked: Daemon, old: int, new: int) -> Daemon:
    """Replace a node through the member *asked*, and return the new node."""
    made = make_joining_node(nodes, new)
    made.launch()
    nodes.append(made)
    change(asked, "replace", old, new, f"127.0.0.1:{made.raft_port}")
    made.wait_until_serving()
    return made


class Patched(Daemon):
    """A node that advertises different features, as another version would."""

    features = 0
    poll_s = reconciler.poll_s

    def command(self) -> list[str]:
        python, _, _, *flags = super().command()
        return [python, "-c", PATCHED.format(features=self.features, poll_s=self.poll_s), *flags]
