"""Node flags, commands and REST give the same value to a duration, a size or a time."""

import json
import re
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote, quote_plus

import pytest

from regatta.base import clock
from regatta.base.errors import InvalidArgument, StartError
from regatta.base.times import parse_time
from regatta.cli.arguments.moments import moment_at
from regatta.cli.arguments.node_settings import gather
from regatta.cli.registry import module_of
from regatta.config import FLAGS
from regatta.config.history import history_settings
from regatta.server.api import rest_urls
from regatta.server.api.call_context import NOBODY, Context
from regatta.server.api.read_freshness import max_age
from regatta_client.times import unix_ms
from testing.waiting import wait_until
from tests.integration.rest.connections import Connection

ROOT = Path(__file__).parents[3]
OPENAPI = json.loads((ROOT / "docs/openapi/regatta.json").read_text())
CHART = json.loads((ROOT / "deploy/helm/regatta/values.schema.json").read_text())
DURATIONS = {
    **{"100000ms": 100, "90s": 90, "5m": 300, "2h": 7200, "7d": 604_800, "1w": 604_800},
    **{"1m30s": 90, "1.5h": 5400, ".5d": 43_200, "1d12h": 129_600, "100000000us": 100},
    **{"90 s": 90, "1.5 min": 90, "1h 30m": 5400, "1 hour 30 minutes": 5400, "2 days": 172_800},
}
INVALID_DURATIONS = ("soon", "1h30", "1,5h", "1M", "1y", "nan", "\u0663s", "9" * 200 + "s")
# A command line for each flag that takes a duration, without the value.
DURATION_FLAGS = (
    *("get t k --timeout", "get t k --max-age", "put t k v --ttl", "incr t k --ttl"),
    *("touch t k --ttl", "lock job --ttl", "lock job --max-wait", "bench read --duration"),
    *("tables set-retention t --retention", "backup --full-every"),
)
SIZES = {
    **{"1048576": 2**20, "1,048,576": 2**20, "1MiB": 2**20, "1Mi": 2**20, "1,024 KiB": 2**20},
    **{"2MB": 2_000_000, "2m": 2_000_000, "1.5 MB": 1_500_000, "1.048576e+06": 2**20},
}
SIZE_FLAGS = ("tables set-quota t --max-bytes", "bench read --value-bytes")
NOW = datetime.fromisoformat("2026-12-27T14:00Z")
TIMES = {
    "2026-12-27T13:02:30Z": "2026-12-27T13:02:30Z",
    "2026-12-27T14:02+01:00": "2026-12-27T13:02Z",
    "2026-12-27 14:02:11.250+01:00": "2026-12-27T13:02:11.250Z",  # as commands print it
    "2026-12-27T08:02:11.250-0500": "2026-12-27T13:02:11.250Z",  # as in the log
    "2026-12-27 13:02 UTC": "2026-12-27T13:02Z",
    "2026-12-27 UTC": "2026-12-27T00:00Z",
    "13:02 UTC": "2026-12-27T13:02Z",
    "yesterday 9:00 UTC": "2026-12-26T09:00Z",
    "yesterday": "2026-12-26T14:00Z",
}


def node_value(name: str, text: str) -> Any:
    return FLAGS.resolve(FLAGS.read([f"--{name}={text}"])[0])[name]


def node_flags(kind: str) -> list[str]:
    names = [flag.name for flag in FLAGS.by_name.values() if flag.kind.name == kind]
    assert names
    return names


def command_value(line: str, text: str) -> Any:
    """Return the value of the last flag of a command line."""
    command, *arguments, flag = line.split()
    parse = module_of(command).parser().parse_args
    found = vars(parse([*arguments, f"{flag}={text}"]))
    valid = "7" if flag == "--max-keys" else "0.7m"  # both a duration and a size
    other = vars(parse([*arguments, f"{flag}={valid}"]))
    (name,) = (name for name in found if found[name] != other[name])
    return found[name]


def openapi_pattern(name: str) -> str:
    """Return the pattern of a query parameter of a key."""
    route = OPENAPI["paths"]["/v1/tables/{table}/keys/{key}"]
    parameters = route["get"]["parameters"] + route["put"]["parameters"]
    return next(found["schema"]["pattern"] for found in parameters if found.get("name") == name)


@pytest.mark.parametrize(("text", "seconds"), DURATIONS.items())
def test_duration_has_one_value(text: str, seconds: int) -> None:
    for name in node_flags("duration"):
        assert node_value(name, text) == seconds, name
    assert node_value("kafka.ttl", f"a={text},b=1s") == (("a", seconds), ("b", 1))
    for line in DURATION_FLAGS:
        assert command_value(line, text) == seconds, line
    assert rest_urls.Parameters(f"wait={quote(text)}", ["wait"]).duration_s("wait") == seconds
    assert (NOW - parse_time(f"{text} ago", NOW, allows_local=False)).total_seconds() == seconds
    assert max_age(Context([(b"regatta-max-age", text.encode())], NOBODY, None)) == (seconds, False)
    assert re.search(CHART["properties"]["backup"]["properties"]["fullEvery"]["pattern"], text)
    for parameter, value in ("ttl", text), ("wait", text), ("at", f"{text} ago"):
        assert re.search(openapi_pattern(parameter), value), parameter


def test_ttl_of_put_has_that_value(http: Connection, keys: str) -> None:
    """The native handler serves the forms with one unit, and Python the others."""
    for text, seconds in DURATIONS.items():
        before_ms = clock.unix_time() * 1000
        assert http.put(f"{keys}/a?ttl={quote(text)}", b"1").status == 200
        deadline_ms = int(http.get(f"{keys}/a").headers["regatta-deadline-ms"])
        start_ms = deadline_ms - seconds * 1000
        assert before_ms - 1000 <= start_ms <= clock.unix_time() * 1000 + 1000, text


@pytest.mark.parametrize("text", INVALID_DURATIONS, ids=lambda text: text[:10])
def test_error_names_field_and_shows_example(text: str) -> None:
    example = r"such as [0-9]+[a-z]"
    for name in node_flags("duration"):
        with pytest.raises(StartError, match=f"^--{name}: .* is not a duration") as caught:
            node_value(name, text)
        assert re.search(example, caught.value.remedy)
    for line in DURATION_FLAGS:
        with pytest.raises(StartError, match=f"{line.split()[-1]}: .*{example}"):
            command_value(line, text)
    with pytest.raises(InvalidArgument, match=f"^wait must be a duration.*{example}"):
        rest_urls.Parameters(f"wait={quote(text)}", ["wait"]).duration_s("wait")


@pytest.mark.parametrize("text", ["9999999w", "-1s"])
def test_duration_out_of_range_is_told_the_range(text: str) -> None:
    for line in DURATION_FLAGS:
        if text.startswith("-") or "--full-every" not in line:  # a period may have any length
            with pytest.raises(StartError, match=r"(above|from) (0|1ms)"):
                command_value(line, text)


def test_long_duration_of_a_node_is_told_the_range() -> None:
    for name in {*node_flags("duration")} - {"history.retention"}:
        with pytest.raises(StartError, match=r"out of range: .* 292 years"):
            node_value(name, "9999999w")
    with pytest.raises(StartError, match="between 0 and 100 years"):
        history_settings(FLAGS.resolve(FLAGS.read(["--history.retention=9999999w"])[0]))
    with pytest.raises(StartError, match="from 1ms to 100 years"):
        command_value("tables set-retention t --retention", "100us")


def test_number_without_unit_is_seconds_only_where_no_history_is_at_stake() -> None:
    for line in DURATION_FLAGS[:-2]:
        assert [command_value(line, text) for text in ("5", "0.5", "1e3")] == [5, 0.5, 1000]
    for line in DURATION_FLAGS[-2:]:
        with pytest.raises(StartError):
            command_value(line, "7")
    with pytest.raises(StartError, match="not a duration with a unit"):
        node_value("history.retention", "7")


@pytest.mark.parametrize("text", ["0", "0s", "0d"])
def test_zero_needs_no_unit(text: str) -> None:
    assert node_value("history.retention", text) == command_value("lock job --max-wait", text) == 0
    assert command_value("tables set-retention t --retention", text) == 0


def test_off_is_zero_only_where_that_turns_something_off() -> None:
    for line in "set-retention t --retention", "set-quota t --max-bytes", "set-quota t --max-keys":
        assert command_value(f"tables {line}", "off") == 0
    accepting = set()
    for name in node_flags("duration") + node_flags("size"):
        with suppress(StartError):
            assert node_value(name, "off") == node_value(name, "false") == 0
            accepting.add(name)
    assert accepting == {
        *("api.max-connection-age", "api.drain", "api.max-read-age", "history.retention"),
        *("raft.compare-interval", "replication.delay", "scrub.max-bytes-per-second"),
        *(f"replication.max-{what}-bytes-per-second" for what in ("send", "snapshot-recv")),
    }


@pytest.mark.parametrize(("text", "seconds"), [("7d", 604_800), ("1 hour", 3600), ("off", 0)])
def test_environment_and_file_have_same_syntax(tmp_path: Path, text: str, seconds: int) -> None:
    path = tmp_path / "config.yaml"
    path.write_text(f"history:\n  retention: {text}\nkafka:\n  topics: [a, b]\n")
    given, _ = FLAGS.read([f"--config={path}"])
    settings, _ = gather(given, {"REGATTA_KAFKA_TTL": "a=2 days b=1d"})
    assert settings.history.retention_s == seconds
    assert settings.kafka.ttls == (("a", 172_800), ("b", 86_400))
    path.write_text("")
    settings, _ = gather(given, {"REGATTA_HISTORY_RETENTION": text})
    assert settings.history.retention_s == seconds


@pytest.mark.parametrize(("text", "byte_count"), SIZES.items())
def test_size_has_one_value(text: str, byte_count: int) -> None:
    for name in node_flags("size"):
        assert node_value(name, text) == byte_count, name
    for line in SIZE_FLAGS:
        assert command_value(line, text) == byte_count, line


@pytest.mark.parametrize(("text", "meant"), TIMES.items())
def test_time_has_one_value(text: str, meant: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rest_urls, "current_time", lambda: NOW)
    time = datetime.fromisoformat(meant)
    assert moment_at(text, NOW) == time
    for encoded in quote(text), quote_plus(text), text.replace(" ", "%20"):
        assert rest_urls.Parameters(f"at={encoded}", ["at"]).read_point("at") == (0, unix_ms(time))
    assert re.search(openapi_pattern("at"), text)


def test_read_at_relative_time(http: Connection, keys: str) -> None:
    assert http.put(f"{keys}/a", b"1").status == 200
    wait_until(lambda: http.get(f"{keys}/a?at=1ms+ago").body == b"1", "the write to be in the past")
    assert "has been compacted" in http.get(f"{keys}/a?at=2+weeks+ago").error[1]
