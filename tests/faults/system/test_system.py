"""The product passes the system test, and the test covers it, repeats itself and shrinks."""

import importlib
import subprocess
import sys
from itertools import combinations_with_replacement
from pathlib import Path

import pytest

from testing.selection import mostly_long
from tests.faults.system.generator import LIMITS, generate, pairs_for, usual_operations
from tests.faults.system.operations import OPERATIONS
from tests.faults.system.player import check_script
from tests.faults.system.script import Script

SCRIPTS = sorted(Path(__file__).with_name("scripts").glob("*.txt"))
ROOT = Path(__file__).parents[3]
READS = {
    "regatta.v1.KV": "Range IterateRange",
    "regatta.v1.Watch": "Watch",
    "regatta.v1.History": "Changes Diff Status",
    "regatta.v1.Staging": "Check",
    "regatta.v1.Replication": "Status",
    "regatta.v1.Tables": "List Quotas",
    "regatta.v1.Cluster": "MemberList Status",
    "regatta.v1.Members": "List",
    "regatta.v1.Maintenance": "Hash Divergence",
    "regatta.following.v1.Leader": "Follow Copy Digests Locate Identify",
    "maintenance.v1.Maintenance": "Backup",
    "replication.v1.Metadata": "Get",
    "replication.v1.Snapshot": "Stream",
    "replication.v1.Log": "Replicate",
    "etcdserverpb.KV": "Range RangeStream",
    "etcdserverpb.Watch": "Watch",
    "etcdserverpb.Lease": "LeaseTimeToLive LeaseLeases",
    "etcdserverpb.Cluster": "MemberList",
    "etcdserverpb.Maintenance": "Status Defragment Snapshot",
    "etcdserverpb.Auth": "AuthStatus",
    "v3electionpb.Election": "Leader Observe",
}
EXCLUDED = {
    "etcdserverpb.Auth/Authenticate": "derives the token from the password, and stores nothing",
    "etcdserverpb.Maintenance/Alarm": "lists or disarms a node's alarms, and stores nothing",
}


def system_test(*arguments: object) -> subprocess.CompletedProcess:
    command = [sys.executable, "-m", "tests.faults.system", "--jobs=1", *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True)


def check_passes(*arguments: object) -> str:
    done = system_test(*arguments)
    assert done.returncode == 0, done.stdout[-5000:] + done.stderr
    return done.stdout


@pytest.mark.parametrize("first", mostly_long([49, 1, 4]))
def test_seeds_pass(first):
    assert "3 runs passed" in check_passes(f"--first={first}", "--seeds=3")


@pytest.mark.long
@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.stem)
def test_former_failure_passes(path):
    assert "3 runs passed" in check_passes(path, "--seeds=3")


def test_each_rpc_that_changes_state_is_sent_or_excluded():
    files = [path.relative_to(ROOT).with_suffix("") for path in ROOT.glob("regatta/**/*_pb2.py")]
    methods = {
        f"{service.full_name}/{method.name}"
        for file in files
        for service in importlib.import_module(
            ".".join(file.parts)
        ).DESCRIPTOR.services_by_name.values()
        for method in service.methods
    }
    reads = {f"{service}/{name}" for service, names in READS.items() for name in names.split()}
    trace = check_passes(Path(__file__).with_name("scripts") / "every-rpc.txt", "--trace")
    sent = {line.split()[-1] for line in trace.splitlines() if "first call of" in line}
    assert reads | EXCLUDED.keys() <= methods
    assert methods - reads - sent == EXCLUDED.keys()


def test_each_operation_and_argument_is_generated():
    steps = [
        step for seed in range(0, 2400, 4) for step in generate(seed, "old" * (seed < 80)).steps
    ]
    used = {(name, *item) for name, arguments in steps for item in arguments.items()}
    assert {step.name for step in steps} == {*OPERATIONS, "settle"}
    for name, operation in OPERATIONS.items():
        for argument, values in operation.choices.items():
            others = {(name, argument, value) for value in values if value != values[0]}
            assert len(others & used) >= min(len(others), 20)  # some arguments are seeds


def test_consecutive_seeds_try_each_pair():
    pairs = {pair for seed in range(10**6, 10**6 + 4108) for pair in pairs_for(seed)}
    assert pairs == set(combinations_with_replacement(usual_operations(), 2))


def test_tiny_limits_exist():
    assert LIMITS.keys() <= vars(importlib.import_module("regatta.base.limits")).keys()


@pytest.mark.parametrize("seed", range(5))
def test_script_survives_its_text(seed):
    assert Script.parse(str(script := generate(seed))) == script


@pytest.mark.long
@pytest.mark.parametrize("seed", range(11, 17))
def test_file_replays_exactly_like_its_seed(seed, tmp_path):
    (path := tmp_path / "script.txt").write_text(str(generate(seed)))
    traces = check_passes(f"--first={seed}", "--trace"), check_passes(path, "--trace")
    first, second = ([line for line in trace.splitlines() if line[:1] == " "] for trace in traces)
    assert first
    assert first == second


@pytest.mark.long
def test_failure_shrinks_to_its_cause(tmp_path):
    """The model does not know that this flag makes each start delete a table."""
    (path := tmp_path / "script.txt").write_text(
        "setup region=1\nlimits deleted_keys_max=2\nflags tables.delete=t\n"
        "put table=u\nput key=b0 ttl=600\nbackup\nread\nkill node=1\nwait\nput table=u\n"
    )
    assert system_test(path, "--shrink=600", f"--output={tmp_path / 'found'}").returncode == 1
    (found,) = (tmp_path / "found").iterdir()
    assert (
        str(Script.parse(found.read_text())) == "setup seed=0\nflags tables.delete=t\nput\nkill\n"
    )
    assert "no request accounts for a change" in system_test(found, f"--output={tmp_path}").stdout


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ("putt", "unknown operation putt"),
        ("put colour=red", "put has no argument colour"),
        ("put key", "expected NAME=VALUE"),
        ("setup hubs=3", "setup has no argument hubs"),
        ("limits key_bytes=3", "limits has no argument key_bytes"),
        ("put at=regoin", "put cannot have at=regoin"),
        ("put next=4ms", "put cannot have next=4ms"),
        ("put_many keys=a0..b9", "put_many cannot have keys=a0..b9"),
        ("limits staging_step_keys=one", "limits cannot have staging_step_keys=one"),
        ("etcd_put", "etcd_put needs etcd in the setup"),
    ],
)
def test_mistake_in_script_is_named(line, problem):
    with pytest.raises(ValueError, match=problem):
        check_script(Script.parse(line))
