"""Checks the tables in the manual that list limits, files and test directories."""

import re
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cluster.members import member_changes

ROOT = Path(__file__).parents[2]
ROWS = re.compile(r"^\| ([^|]+) \| ([^|]*)", re.MULTILINE)
PAGES = sorted((ROOT / "docs").rglob("*.md"))
NAMED = re.compile(r"`((?:regatta|ext|tests|testing|tools|deploy|bench|clients|proto)/[\w./-]+)`")
LIMITS = {
    row: limit
    for page in ("docs/limits.md", "docs/internals/scheduling.md")
    for row, limit in ROWS.findall((ROOT / page).read_text())
}


def size(count: int) -> str:
    """Return a number of bytes formatted as on the page."""
    for unit, name in ((limits.MIB, "MiB"), (limits.KIB, "KiB")):
        if count % unit == 0 and count > unit:
            return f"{count // unit} {name}"
    return f"{count:,} bytes"


@pytest.mark.parametrize(
    ("row", "limit"),
    [
        ("key", f"{limits.key_bytes_max:,} bytes"),
        ("value", size(limits.value_bytes_max)),
        ("name of a table", size(limits.table_name_bytes_max)),
        ("request over gRPC", size(limits.request_bytes_max)),
        ("request over REST", size(limits.rest_body_bytes_max)),
        ("tables", f"{limits.tables_max:,}"),
        ("new tables", f"{limits.tables_made_per_second_max} a second"),
        ("comparisons and operations (`--txn.max-operations`)", f"{limits.txn_operations_max:,}"),
        ("responses", size(limits.txn_response_bytes_max)),
        ("keys that comparisons read", f"{limits.txn_pairs_max:,}"),
        ("writes that wait", size(limits.queue_bytes_max)),
        ("free disk space", size(limits.disk_reserve_bytes_max)),
        ("keys that a `DeleteRange` deletes in one entry", f"{limits.delete_step_pairs_max:,}"),
        ("open at once", f"{limits.snapshots_max}; {limits.snapshots_per_client_max} for each"),
        ("age", f"{limits.scan_total_s_max:g} s; {limits.snapshot_age_s_min:g} s"),
        ("pages kept for it", size(limits.snapshot_kept_bytes_max)),
        ("connections", f"{limits.connections_max:,}"),
        ("handshakes under way, for each port", f"{limits.handshakes_max}"),
        ("calls open on a connection", f"{limits.streams_max:,}"),
        ("header list", size(limits.header_list_bytes_max)),
        ("a request without progress", f"{limits.request_idle_s_max:g} s"),
        ("a response that the client does not read", f"{limits.response_idle_s_max:g} s"),
        ("calls under way when the node stops", f"{limits.stop_grace_s:g} s"),
        ("members", str(member_changes.members_max)),
        ("frame between nodes", size(limits.peer_frame_bytes_max)),
        ("backups and restores", f"{limits.backups_at_once_max} at once"),
    ],
)
def test_documented_limits_match_code(row: str, limit: str) -> None:
    assert re.match(rf"{re.escape(limit)}\b", LIMITS[row])


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_files_named_in_manual_exist(page: Path) -> None:
    missing = [name for name in NAMED.findall(page.read_text()) if not (ROOT / name).exists()]
    assert missing == []


def test_every_test_directory_is_described() -> None:
    rows = ROWS.findall((ROOT / "tests/README.md").read_text())
    described = {name for names, _ in rows for name in re.findall(r"^`([\w/]+)`$", names)}
    tests = ROOT / "tests"
    there = {str(path.parent.relative_to(tests)) for path in tests.glob("*/**/*.py")} - {"faults"}
    assert described == there


def test_tests_named_in_readme_exist() -> None:
    named = set(re.findall(r"`(test_\w+)`", (ROOT / "tests/README.md").read_text()))
    sources = "".join(path.read_text() for path in (ROOT / "tests").rglob("test_*.py"))
    assert named
    assert named <= set(re.findall(r"def (test_\w+)", sources))
