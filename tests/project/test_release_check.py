"""`make release-check` resumes only on the same commit, and fails on skips that are not listed."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from testing.prerequisites import summary
from testing.waiting import TIMEOUT_S, wait_until

pytestmark = pytest.mark.long
ROOT = Path(__file__).parents[2]
GIT = "git -c user.name=Test -c user.email=test@example.com -c commit.gpgsign=false"
COMMIT = f"git add . && {GIT} commit --quiet --allow-empty --message=Change"
ALL = ["setup", "a", "b"]


class Checkout:
    """A repository whose stages run scripts that git ignores."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.program = directory, directory / ".ci/release-check"
        shutil.copytree(ROOT / ".ci", directory / ".ci")
        stages = [f"{name} 5 echo {name} >>build/ran; . build/{name}\n" for name in ALL]
        (directory / ".ci/release-stages").write_text("# Stages\n\n" + "".join(stages))
        (directory / ".ci/allowed-skips").write_text("# The reason.\nneeds a.b\n\n")
        (directory / ".gitignore").write_text("/build/\n")
        self.shell(f"mkdir build && git init --quiet && {COMMIT}")
        for name in ALL:
            self.set_script(name, "")

    def shell(self, command: str) -> None:
        subprocess.run(command, shell=True, cwd=self.directory, check=True)

    def set_script(self, stage: str, script: str) -> None:
        (self.directory / "build" / stage).write_text(script)

    def check(self, *stages: str) -> tuple[int, list[str]]:
        """Return the exit status, and the stages that ran."""
        (ran := self.directory / "build/ran").write_text("")
        self.done = subprocess.run(
            [self.program, *stages], capture_output=True, text=True, timeout=TIMEOUT_S
        )
        return self.done.returncode, ran.read_text().split()


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path)


def test_second_run_repeats_only_setup_and_failed_stage(checkout: Checkout) -> None:
    checkout.set_script("a", "echo cause; exit 3")
    assert checkout.check() == (1, ALL)
    assert checkout.done.stdout.endswith("has NOT passed the release check.\n")
    log = checkout.done.stdout.partition("a: FAILED, see ")[2].split()[0]
    assert (checkout.directory / log).read_text() == "cause\n"
    checkout.set_script("a", "")
    assert checkout.check() == (0, ["setup", "a"])
    assert checkout.done.stdout.endswith("has passed the release check.\n")


def test_nothing_runs_after_failed_setup(checkout: Checkout) -> None:
    checkout.set_script("setup", "false")
    assert checkout.check() == (1, ["setup"])


def test_another_commit_repeats_all_stages(checkout: Checkout) -> None:
    assert checkout.check() == (0, ALL)
    checkout.shell(COMMIT)
    assert checkout.check() == (0, ALL)


@pytest.mark.parametrize("change", ["echo >>.gitignore", "touch new", "touch new && git add new"])
def test_changed_tree_does_not_pass(checkout: Checkout, change: str) -> None:
    assert checkout.check() == (0, ALL)
    checkout.shell(change)
    assert checkout.check() == (1, [])
    assert "these files have changed" in checkout.done.stderr


@pytest.mark.parametrize(
    ("change", "undo"),
    [("touch new", "rm new"), (COMMIT, "git reset -q @~")],
    ids=["file", "commit"],
)
def test_stage_does_not_pass_if_tree_changes_meanwhile(checkout: Checkout, change, undo) -> None:
    checkout.set_script("a", change)
    assert checkout.check() == (1, ["setup", "a"])
    checkout.shell(undo)
    checkout.set_script("a", "")
    assert checkout.check() == (0, ALL)


@pytest.mark.parametrize(
    ("output", "status"),
    [
        (summary(["needs a.b"] * 3), 0),
        (["!!! SKIPPED needs a.b"], 0),
        (summary(["needs a.b", "needs a.b and c"]), 1),
        (summary(["needs a-b"] * 10_000), 1),
        (summary([""]), 1),
        (["...!!! SKIPPED fuzz: no sanitizers"], 1),
    ],
)
def test_only_listed_skips_pass(checkout: Checkout, output: list[str], status: int) -> None:
    checkout.set_script("a", "\n".join(f"echo '{line}' >&2" for line in output))
    assert checkout.check("a") == (status, ["setup", "a"])
    assert ("does not list" in checkout.done.stderr) == bool(status)
    assert ("a: passed" in checkout.done.stdout) != bool(status)


def test_named_stages_do_not_complete_the_check(checkout: Checkout) -> None:
    assert checkout.check("b") == (0, ["setup", "b"])
    assert "a: not run" in checkout.done.stdout
    assert "has NOT passed" in checkout.done.stdout


@pytest.mark.smoke
def test_unknown_stage_is_rejected(checkout: Checkout) -> None:
    assert checkout.check("c") == (1, [])
    assert checkout.done.stderr == "There is no stage c. The stages are: setup a b\n"


def test_variables_cannot_narrow_a_stage(checkout: Checkout, monkeypatch) -> None:
    for name in ("ARGS", "MAKEFLAGS", "PYTEST_ADDOPTS"):
        monkeypatch.setenv(name, "-n")
    checkout.set_script("a", 'test -z "$ARGS$MAKEFLAGS$PYTEST_ADDOPTS"')
    assert checkout.check("a") == (0, ["setup", "a"])


def test_terminated_check_stops_its_stage_and_repeats_it(checkout: Checkout) -> None:
    checkout.set_script("a", "echo $$ >build/pid; exec sleep 600")
    path = checkout.directory / "build/pid"
    with subprocess.Popen([checkout.program]) as process:
        stage_id = int(wait_until(lambda: path.exists() and path.read_text()))
        process.terminate()
    with pytest.raises(ProcessLookupError):
        os.kill(stage_id, 0)
    checkout.set_script("a", "")
    assert checkout.check() == (0, ALL)
