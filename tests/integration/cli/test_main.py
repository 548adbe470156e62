"""The `regatta` command, run as a subprocess."""

import os
import platform
import re
import subprocess
import sys
from pathlib import Path

import pytest

from regatta import __version__
from regatta.cli.registry import COMMANDS, listed
from regatta.config import FLAGS

pytestmark = pytest.mark.long
ROOT = Path(__file__).parents[3]


def regatta(*arguments: str) -> subprocess.CompletedProcess[str]:
    """Run the command to completion."""
    command = [sys.executable, "-m", "regatta", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=20, check=False)


@pytest.mark.parametrize("argument", ["--help", "-h", "leader --help", "help follower"])
def test_help_names_every_flag_within_100_columns(argument: str) -> None:
    done = regatta(*argument.split())
    assert (done.returncode, done.stderr) == (0, "")
    lines = done.stdout.splitlines()
    assert max(map(len, lines)) <= 100
    for name in FLAGS.by_name:
        assert any(line.split()[:1] == [f"--{name}"] for line in lines)


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_has_help_with_examples_within_100_columns(name: str) -> None:
    done = regatta("help", name)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith(f"usage: regatta {name}")
    assert max(map(len, done.stdout.splitlines())) <= 100
    assert name == "cheat" or "\nexamples:\n" in done.stdout
    assert re.search(f"^  regatta {name} +{re.escape(COMMANDS[name])}$", listed(), re.MULTILINE)


def test_help_is_shown_in_locales_that_lack_some_characters() -> None:
    old = os.environ | {"LC_ALL": "C", "PYTHONCOERCECLOCALE": "0", "PYTHONUTF8": "0"}
    done = subprocess.run(
        [sys.executable, "-m", "regatta", "get", "--help"],
        env=old,
        capture_output=True,
        check=True,
        timeout=20,
    )
    assert rb"unixs://\u2026" in done.stdout


@pytest.mark.parametrize("argument", ["version", "--version", "-v", "-V"])
def test_version_prints_release_and_python_version(argument: str) -> None:
    done = regatta(argument)
    assert (done.returncode, done.stderr) == (0, "")
    first, empty, *rest = done.stdout.splitlines()
    assert first.startswith("Copyright")
    assert empty == ""
    assert rest[:2] == ["Regatta", f"Version: {__version__}"]
    assert rest[2].startswith(f"Python: {platform.python_version()} (")


@pytest.mark.parametrize(
    ("arguments", "lines"),
    [
        (["--api.adress=a:1"], ["unknown flag: --api.adress", "Did you mean --api.address?"]),
        (["--port=80"], ["unknown flag: --port", "Did you mean --api.address?"]),
        (["-p", "80"], ["unknown flag: -p", "Did you mean --api.address?"]),
        (["--raft.node-id=0"], ["--raft.node-id must not be 0", "Node ids start at 1."]),
        (
            ["--dev-mode", "false"],
            [
                'unexpected argument: "false"',
                "A boolean flag takes its value after an equals sign: --flag=false.",
            ],
        ),
        (
            ["follower"],
            [
                "a follower requires the address of its leader cluster",
                "Add --replication.leader-address=https://HOST:8443, using a node's API port.",
            ],
        ),
        (
            ["gte", "users", "ada"],
            ['unknown command: "gte"', "Did you mean `regatta get users ada`?"],
        ),
        (["help", "gte"], ['unknown command: "gte"', "Did you mean `regatta get --help`?"]),
        (
            ["get", "users"],
            [
                "the following arguments are required: KEY",
                "Write `regatta get users KEY` or `regatta get TABLE users`.",
            ],
        ),
        (
            ["leader", "now"],
            [
                'unexpected argument: "now"',
                "`regatta [flags]` starts a node, and `regatta help` lists the commands.",
            ],
        ),
        (
            ["--kafka.topics=^orders-.*"],
            [
                '--kafka.topics: "^orders-.*" is not a topic name, and regular expressions are '
                "not supported",
                "A topic name consists of 1 to 249 letters, digits, dots, underscores and hyphens.",
            ],
        ),
        (
            ["--kafka.property=group.id=x"],
            ['--kafka.property: "group.id" cannot be set', "Use --kafka.group-id."],
        ),
        (
            ["--kafka.property", "client.id=a", "sasl.password=hunter2"],
            [
                'unexpected argument: "sasl.password"',
                "`regatta [flags]` starts a node, and `regatta help` lists the commands.",
            ],
        ),
    ],
)
def test_usage_error_is_reported_in_two_lines(arguments: list[str], lines: list[str]) -> None:
    done = regatta(*arguments)
    assert done.returncode == 2
    assert done.stdout == ""
    assert done.stderr.splitlines() == [f"regatta: {lines[0]}", lines[1]]


@pytest.mark.smoke
def test_missing_certificate_error_says_how_to_get_one(tmp_path: Path) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "regatta"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": os.environ.get("PYTHONPATH", str(ROOT))},
        capture_output=True,
        text=True,
        timeout=20,
        check=False,
    )
    assert done.returncode == 1
    assert done.stderr.splitlines() == [
        "regatta: hack/server.crt does not exist",
        "Specify both files with --api.cert-filename and --api.key-filename, "
        "or pass --dev-mode to generate a self-signed pair.",
    ]


def test_closed_output_pipe_is_not_an_error() -> None:
    reading, writing = os.pipe()
    os.close(reading)
    process = subprocess.run(
        [sys.executable, "-m", "regatta", "--help"],
        stdout=writing,
        stderr=subprocess.PIPE,
        timeout=20,
        check=False,
    )
    os.close(writing)
    assert (process.returncode, process.stderr) == (0, b"")


def test_closed_standard_streams_are_reopened_before_files_reuse_their_descriptors() -> None:
    script = (
        "import os; os.close(2); os.close(1)\n"
        "from regatta.cli.main import open_standard_streams\n"
        "open_standard_streams()\n"
        "os._exit(0 if os.open('/dev/zero', os.O_RDONLY) > 2 else 1)"
    )
    assert subprocess.run([sys.executable, "-c", script], timeout=20, check=False).returncode == 0


def test_node_startup_does_not_import_aiohttp() -> None:
    """Importing aiohttp would double the startup time."""
    code = "import regatta.node.serve, sys; print('aiohttp' in sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout == "False\n"


def test_exit_skips_atexit_handlers() -> None:
    # OpenSSL's exit handler frees memory that librdkafka's threads may still use, causing a crash.
    code = (
        "import atexit, sys; atexit.register(print, 'handled'); sys.argv = ['regatta', 'version']; "
        "from regatta.cli.main import entry; entry()"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert "Version:" in done.stdout
    assert "handled" not in done.stdout
