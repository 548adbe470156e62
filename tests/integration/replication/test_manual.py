"""Runs the numbered steps of docs/followers.md, and compares their output with the manual's."""

import json
import re
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from textwrap import dedent

import pytest

from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.replication.clusters import (
    Site,
    content,
    problem_of,
    state_of,
    wait_for_state,
    wait_until_equal,
)
from tests.integration.replication.directories import put_back

MANUAL = (Path(__file__).parents[3] / "docs/followers.md").read_text()
STEP = re.compile(r"^\d+\. .*\n(?:(?:   .*)?\n)*", re.MULTILINE)
PROCEDURES = {
    heading: steps
    for heading, text in re.findall(r"^#+ (.+)\n((?:(?!#).*\n)*)", MANUAL, re.MULTILINE)
    if (steps := STEP.findall(text))
}
SET_UP, ROLL_OUT = "Set up a follower", "One region first"
SWITCH_OVER, PROMOTE = "Switch over to another cluster", "Promote a follower"
REWIND, ADOPT = "Rewind a cluster", "Adopt a rebuilt leader"


def pattern_of(shown: str) -> str:
    """Return a pattern for output in which only numbers, addresses and spaces differ."""
    words = (re.sub(r"https://[\w.]+:8443|…", "…", word) for word in shown.split())
    masked = (re.sub(r"\d[\d,]*(\\\.\d+)?", r"[\\d,.]+", re.escape(word)) for word in words)
    return r"\s+".join(masked).replace("…", ".*")


class Operator:
    """Follows the manual, with a node in place of each of its clusters."""

    def __init__(self, site: Site) -> None:
        self.site, self.nodes = site, {}
        self.revision = 0  # stands for the manual's 1204

    def add(self, host: str, *flags: str, leaders: tuple[Daemon, ...] = ()) -> Daemon:
        name = f"--memberlist.cluster-name={host.rstrip('1')}"
        node = self.nodes[host] = self.site.node(host, name, *flags, leaders=leaders)
        node.flags += (f"--api.advertise-address=https://localhost:{node.port}",)
        return node

    def follow(self, heading: str, actions: dict[int, Callable[[], object]]) -> None:
        """Run each step's action, and then its command. Each step must have one of them."""
        for number, step in enumerate(PROCEDURES[heading], 1):
            example = re.search(r"^ +\$ regatta (.*)\n((?: +[^` ].*\n)*)", step, re.MULTILINE)
            inline = re.search(r"`regatta (.* --address=\S+)`", step)
            assert example or inline or number in actions, f"step {number} is not run"
            actions.get(number, str)()
            if example:
                self.run(example[1], dedent(example[2]))
            elif inline:
                self.run(inline[1], "")

    def run(self, line: str, shown: str) -> None:
        line = line.replace("1204", str(self.revision))
        for host, node in self.nodes.items():
            line = line.replace(f"{host}.example.com:8443", f"localhost:{node.port}")
        ca = f"--ca={self.site.certificate.certificate_path}"
        command = [sys.executable, "-m", "regatta", *shlex.split(line), ca]
        done = subprocess.run(
            command, capture_output=True, text=True, cwd=self.site.directory, timeout=TIMEOUT_S
        )
        assert done.returncode == shown.startswith("not connected"), done
        printed = done.stdout.split("\n\n")[0].strip()  # without the list of followers
        assert not shown or re.fullmatch(pattern_of(shown), printed), done


def test_every_procedure_is_run():
    assert list(PROCEDURES) == [SET_UP, ROLL_OUT, SWITCH_OVER, PROMOTE, REWIND, ADOPT]


@pytest.mark.long
def test_procedures_work_as_described(site):
    operator = Operator(site)
    us = operator.add("us1")
    eu, asia = (operator.add(name, leaders=(us,)) for name in ("eu", "asia"))
    there, here, other = map(site.client, (us, eu, asia))

    def start_leader():
        us.start()
        operator.revision = there.table("prices").put("apple", "1").revision

    def wait_for(*clients):
        for client in clients:
            wait_until(lambda client=client: state_of(client, "prices") == "", "replication")
            wait_until_equal(there, client, "prices")

    actions = {1: start_leader, 2: lambda: site.start(eu, asia), 3: lambda: wait_for(here, other)}
    operator.follow(SET_UP, actions)

    operator.follow(ROLL_OUT, {3: lambda: wait_for(here)})
    assert wait_until_equal(there, other, "prices")[0].value == b"1"

    def trust_followers():
        us.flags += site.following(eu)[1:]
        us.restart()
        wait_for(here)

    operator.follow(SWITCH_OVER, {1: trust_followers, 3: lambda: wait_for(there)})

    def redirect():
        asia.flags += site.following(eu)
        asia.start()
        here.table("prices").put("plum", "2")
        wait_until_equal(here, other, "prices")

    there.table("prices").put("apple", "2")
    wait_for(here, other)
    here.hold()
    asia.kill_9()
    there.table("prices").put("pear", "3")
    us.kill_9()
    wait_until(lambda: "https://" in problem_of(here), "a failed connection")
    here.release()
    operator.follow(PROMOTE, {3: redirect})

    def start_old_leader():
        us.start()
        wait_for_state(there, "prices", "which has it up to revision")
        wait_until(lambda: not problem_of(there), "the connection to the new leader")

    operator.follow(REWIND, {1: start_old_leader})
    lost = json.loads((site.directory / "lost.jsonl").read_text())
    assert (lost["table"], lost["key"], lost["after"]["value"]) == ("prices", "pear", "3")
    wait_for(here, other)
    assert [pair.key for pair in content(other, "prices")] == [b"apple", b"pear", b"plum"]

    def rebuild():
        there.backup(site.directory / "backup")
        put_back(us, None)
        site.client(us).restore(site.directory / "backup")

    operator.follow(ADOPT, {1: rebuild})
    assert len(wait_until_equal(site.client(us), here, "prices")) == 3
