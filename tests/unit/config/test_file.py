"""Tests every configuration file format, and the precedence among sources of settings."""

import os
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis.strategies import lists, sampled_from, text

from regatta.base.errors import StartError
from regatta.cli.arguments.node_settings import gather
from regatta.config import FLAGS, Settings, load
from regatta.config.config_file import find_files, known_flags, read_file
from regatta.config.environment import names_of, read_environment
from regatta.config.file_formats import PARSERS
from regatta.config.flags import Address, Flag, FlagInput, resolve_flag
from testing.selection import examples

fuzz_examples = int(os.environ.get("REGATTA_FUZZ_EXAMPLES", "40"))  # per format

ALL_SAY_THE_SAME = {
    "yaml": """
        # the whole tree
        dev-mode: true
        api: {address: "http://a:1"}
        kafka:
          timeout: 1m
          group-id: 010
          brokers: [a:1, b:2]
          client-key-filename:
        raft:
          address: 127.0.0.1:5012
          node-id: 2
          initial-members:
            1: 127.0.0.1:5013
            2: 127.0.0.1:5012
    """,
    "json": """{
        "dev-mode": true, "api": {"address": "http://a:1"},
        "kafka": {"timeout": "1m", "group-id": "010", "brokers": ["a:1", "b:2"],
                  "client-key-filename": null},
        "raft": {"address": "127.0.0.1:5012", "node-id": 2,
                 "initial-members": {"1": "127.0.0.1:5013", "2": "127.0.0.1:5012"}}
    }""",
    "toml": """
        dev-mode = true
        api.address = "http://a:1"
        [kafka]
        timeout = "1m"
        group-id = "010"
        brokers = ["a:1", "b:2"]
        [raft]
        address = "127.0.0.1:5012"
        node-id = 2
        [raft.initial-members]
        1 = "127.0.0.1:5013"
        2 = "127.0.0.1:5012"
    """,
    "properties": r"""
        ! the whole tree
        dev-mode true
        api.address = http\://a:1
        kafka.timeout: 1m
        kafka.group-id=01\u0030
        kafka.brokers = a:1, \
            b:2
        raft.address=127.0.0.1:5012
        raft.node-id=2
        raft.initial-members=1=127.0.0.1:5013,2=127.0.0.1:5012
    """,
    "ini": """
        dev-mode = true
        [api]
        address = "http://a:1"  ; no TLS
        [kafka]
        timeout: 1m
        group-id = '010'
        brokers = a:1 b:2 # two
        [raft]
        address = 127.0.0.1:5012
        node-id = 2
        [raft.initial-members]
        1 = 127.0.0.1:5013
        2 = 127.0.0.1:5012
    """,
    "env": """
        # all three forms of a name
        export REGATTA_DEV_MODE=true
        api.address=http://a:1
        KAFKA_TIMEOUT='1m'
        KAFKA_GROUP_ID="010" # a text
        KAFKA.BROKERS=a:1,b:2
        raft_address=127.0.0.1:5012
        RAFT_NODE_ID=2
        RAFT_INITIAL_MEMBERS="1=127.0.0.1:5013 2=127.0.0.1:5012"
    """,
}


def written(directory: Path, form: str, text: str) -> Path:
    """Write *text* to a file without this module's indentation, and return the path."""
    path = directory / f"config.{form}"
    path.write_text("\n".join(line.removeprefix("        ") for line in text.split("\n")))
    return path


def raft_settings_of(path: Path) -> Settings:
    source, warnings = read_file(FLAGS, path)
    return load(source, warnings=warnings)


def refusal(path: Path) -> StartError:
    """Return the error raised by reading the settings in a file."""
    with pytest.raises(StartError) as caught:
        raft_settings_of(path)
    assert caught.value.usage
    assert caught.value.remedy
    assert "\n" not in f"{caught.value}{caught.value.remedy}"
    assert str(path) in str(caught.value)
    return caught.value


@pytest.mark.parametrize("form", ALL_SAY_THE_SAME)
def test_all_formats_yield_same_settings(tmp_path: Path, form: str) -> None:
    source, warnings = read_file(FLAGS, written(tmp_path, form, ALL_SAY_THE_SAME[form]))
    values = FLAGS.resolve(source)
    assert warnings == []
    assert str(values["api.address"]) == "http://a:1"
    assert (values["dev-mode"], values["kafka.timeout"]) == (True, 60.0)
    assert (values["kafka.group-id"], values["kafka.brokers"]) == ("010", ("a:1", "b:2"))
    assert (values["raft.address"], values["raft.node-id"]) == (Address("127.0.0.1", 5012), 2)
    members = ((1, Address("127.0.0.1", 5013)), (2, Address("127.0.0.1", 5012)))
    assert values["raft.initial-members"] == members
    assert set(source) == {
        *("dev-mode", "api.address", "kafka.timeout", "kafka.group-id", "kafka.brokers"),
        *("raft.address", "raft.node-id", "raft.initial-members"),
    }


# Three values of each kind, for the command line, the environment and the file.
SAMPLES = {
    "bool": ["true", "false", "true"],
    "string": ["one", "two", "three"],
    "path": ["/one", "/two", "/three"],
    "uint": ["1", "2", "3"],
    "size": ["1", "2KiB", "3 MB"],
    "count": ["1", "auto", "3"],
    "duration": ["1s", "2m", "3h"],
    "host:port": ["a:1", "b:2", "c:3"],
    "address": ["a:1", "http://b:2", "unix:///c"],
    "strings": ["a,b", "c", "d,e"],
    "id=host:port,…": ["1=a:1", "2=b:2,3=c:3", "4=d:4"],
    "level": ["INFO", "WARN", "ERROR"],
    "URL": ["http://a:1", "http://b:2", "http://c:3"],
    "key=value": ["a=b", "c=d=e", "f="],
    "topic.key=value": ["a.b=c", "d.e=f,g", "h.i=j"],
    "topic=time,…": ["a=1s", "b=2m,c=3h", "d=4ms"],
}
SOURCES = ("flag", "environment", "file", "default")
ONE_OF_EACH_KIND = {flag.kind.name: name for name, flag in known_flags(FLAGS).items()}.values()


@pytest.mark.parametrize(
    "flag",
    [
        pytest.param(flag, id=name, marks=() if name in ONE_OF_EACH_KIND else pytest.mark.long)
        for name, flag in known_flags(FLAGS).items()
    ],
)
@pytest.mark.quick_cases(3)
def test_precedence_is_flag_environment_file_default(tmp_path: Path, flag: Flag) -> None:
    texts = dict(zip(SOURCES, [*SAMPLES[flag.kind.name], flag.default], strict=True))
    path = written(tmp_path, "yaml", f'{flag.name}: "{texts["file"]}"')
    sources = {
        "flag": FLAGS.read([f"--{flag.name}={texts['flag']}"])[0],
        "environment": read_environment(FLAGS, {names_of(flag)[0]: texts["environment"]})[0],
        "file": read_file(FLAGS, path)[0],
        "default": {},
    }
    for count in (1, 2, 3):
        for present in combinations(SOURCES, count):
            found = FLAGS.resolve(*(sources[name] for name in present))[flag.name]
            text = texts[present[0]]
            assert found == resolve_flag(flag, FlagInput([text], "")), present


@pytest.mark.parametrize(
    ("form", "text"),
    [
        ("yaml", "kafka: {property: {a.b: '1, 2', c: d=e}}"),
        ("yaml", "kafka: {property: {a: {b: '1, 2'}, c: d=e}}"),
        ("yaml", "kafka: {property: ['a.b=1, 2', c=d=e]}"),
        ("yaml", "kafka:\n  property: |\n    a.b=1, 2\n    c=d=e"),
        ("json", '{"kafka": {"property": {"a.b": "1, 2", "c": "d=e"}}}'),
        ("toml", '[kafka.property]\n"a.b" = "1, 2"\nc = "d=e"'),
        ("properties", "kafka.property.a.b=1, 2\nkafka.property.c=d=e"),
        ("properties", "kafka.property=a.b=1, 2\\nc=d=e"),
        ("ini", "[kafka.property]\na.b = 1, 2\nc = d=e"),
    ],
)
def test_kafka_properties_may_be_map_or_list(tmp_path: Path, form: str, text: str) -> None:
    found = raft_settings_of(written(tmp_path, form, text))
    assert found.kafka.properties == {"a.b": "1, 2", "c": "d=e"}
    assert [warning for warning in found.warnings if "without --kafka.topics" not in warning] == []


def test_properties_in_env_file_are_split_at_whitespace(tmp_path: Path) -> None:
    found = raft_settings_of(written(tmp_path, "env", 'KAFKA_PROPERTY="a.b=1,2 c=d=e"'))
    assert found.kafka.properties == {"a.b": "1,2", "c": "d=e"}


def test_numbers_and_booleans_in_property_map_become_strings(tmp_path: Path) -> None:
    text = '{"kafka.property": {"session.timeout.ms": 9000, "check.crcs": true}}'
    found = raft_settings_of(written(tmp_path, "json", text))
    assert found.kafka.properties == {"session.timeout.ms": "9000", "check.crcs": "true"}


def test_lists_from_different_sources_are_not_merged(tmp_path: Path) -> None:
    file, _ = read_file(FLAGS, written(tmp_path, "yaml", "kafka: {brokers: [c:3, d:4]}"))
    flag, _ = FLAGS.read(["--kafka.brokers=a:1", "--kafka.brokers=b:2"])
    assert load(flag, file).kafka.brokers == (Address("a", 1), Address("b", 2))


@pytest.mark.parametrize(
    ("text", "key", "value"),
    [
        ("Raft:\n  Node-ID: 7", "raft.node-id", 7),
        ("raft.node-id: 7", "raft.node-id", 7),
        ("raft: {initial-members: [1=a:1]}", "raft.initial-members", ((1, Address("a", 1)),)),
        ("raft: {initial-members: '1=a:1'}", "raft.initial-members", ((1, Address("a", 1)),)),
        ("kafka: {topics: [2024-01-01, 1:30, no, 1e3]}", "kafka.topics", "2024-01-01 1:30 no 1e3"),
        ("kafka: {topics: a b}", "kafka.topics", "a b"),
        ("kafka: {ttl: {a.b: 24h, c: 1s}}", "kafka.ttl", (("a.b", 86_400.0), ("c", 1.0))),
        ("raft: {wal-dir: ''}\nkafka: {topics: []}", "raft.wal-dir", ""),
        ("raft:\n  # address: a:1\nkafka: ~", "raft.wal-dir", ""),
        ("", "raft.wal-dir", ""),
        ("\ufeffraft: {wal-dir: /a}", "raft.wal-dir", "/a"),
    ],
)
def test_yaml_keys_and_scalars_are_read_as_intended(
    tmp_path: Path, text: str, key: str, value: Any
) -> None:
    source, warnings = read_file(FLAGS, written(tmp_path, "yaml", text))
    found = FLAGS.resolve(source)[key]
    assert found == (tuple(value.split()) if key == "kafka.topics" else value)
    assert warnings == []


def test_unknown_key_warning_suggests_closest_key(tmp_path: Path) -> None:
    text = "raft: {adress: a:1, wal-dir: /a}\nzzz: {yyy: 1}\nconfig: b"
    assert raft_settings_of(written(tmp_path, "yaml", text)).warnings == (
        f'unknown key "raft.adress" in {tmp_path}/config.yaml: did you mean raft.address?',
        f'unknown key "zzz.yyy" in {tmp_path}/config.yaml',
        f'unknown key "config" in {tmp_path}/config.yaml',
    )
    text = "REGATTA_RAFT_ADRESS=a:1\nRAFT_WAL_DIR=/a"
    assert raft_settings_of(written(tmp_path, "env", text)).warnings == (
        f'unknown key "REGATTA_RAFT_ADRESS" in {tmp_path}/config.env: '
        "did you mean REGATTA_RAFT_ADDRESS?",
    )


def test_unknown_key_warnings_are_capped(tmp_path: Path) -> None:
    text = "\n".join(f"xyz{number}: 1" for number in range(1000))
    warnings = raft_settings_of(written(tmp_path, "yaml", text)).warnings
    assert len(warnings) == 11
    assert warnings[-1] == f"990 more unknown keys in {tmp_path}/config.yaml"


@pytest.mark.parametrize(
    ("form", "text", "problem"),
    [
        ("yaml", "raft: {node-id: x}", 'raft.node-id in PATH: "x" is not an unsigned 64-bit'),
        ("yaml", "raft: {node-id: 0}", "raft.node-id in PATH must not be 0"),
        ("yaml", "raft: {node-id: 0x}", 'raft.node-id in PATH: "0x" is not an unsigned 64-bit'),
        (
            "yaml",
            "raft: {node-id: [1]}",
            "raft.node-id in PATH: expected an unsigned 64-bit integer, found a list",
        ),
        (
            "yaml",
            "raft: {node-id: {a: 1}}",
            "raft.node-id in PATH: expected an unsigned 64-bit integer, found a map",
        ),
        ("yaml", 'raft: {wal-dir: "a\\0b"}', 'raft.wal-dir in PATH: "a\\u0000b" is not a path'),
        ("json", '{"raft.wal-dir": "\\ud800"}', 'raft.wal-dir in PATH: "\ud800" is not a path'),
        (
            "yaml",
            "kafka: {topics: [[a]]}",
            "kafka.topics in PATH: expected a list, found a list of lists or maps",
        ),
        (
            "yaml",
            "raft: {initial-members: {1: [a]}}",
            "raft.initial-members in PATH: expected a list of id=host:port, found a list",
        ),
        ("yaml", "raft: {initial-members: {1: a}}", 'raft.initial-members in PATH: "1=a" is not'),
        ("yaml", "log-level: loud", 'log-level in PATH: "loud" is not a log level'),
        ("yaml", "raft.node-id: 1\nraft: {node-id: 2}", 'duplicate key "raft.node-id" in PATH'),
        ("yaml", "raft: {node-id: 1}\nraft: {}", "PATH is not valid yaml: duplicate key raft"),
        (
            "yaml",
            "a: [1",
            "PATH is not valid yaml: expected ',' or ']', but got '<stream end>' (line 1)",
        ),
        ("yaml", "a: *b", "PATH is not valid yaml: found undefined alias"),
        ("yaml", "raft: !!python/object:os.system {node-id: 0}", "raft.node-id in PATH must not"),
        ("yaml", "raft: &a [*a]", "PATH is not valid yaml: found unconstructable recursive node"),
        ("yaml", "? [a]\n: 1", "PATH is not valid yaml: a key is not a string (line 1)"),
        ("yaml", "- a", "PATH is not valid yaml: it contains no keys"),
        ("yaml", "a: 1\n---\nb: 1", "PATH is not valid yaml: but found another document (line 2)"),
        ("yaml", "a: \x01", "PATH is not valid yaml: unacceptable character"),
        ("yaml", "[" * 1_000, "PATH is not valid yaml: nesting is too deep"),
        ("json", "[" * 100_000, "PATH is not valid json: nesting is too deep"),
        ("json", '{"a": 1,}', "PATH is not valid json: "),
        ("json", '{"a": 1, "a": 2}', "PATH is not valid json: duplicate key a"),
        ("json", "3", "PATH is not valid json: it contains no keys"),
        ("json", "", "PATH is not valid json: Expecting value: line 1 column 1"),
        ("toml", "a = ", "PATH is not valid toml: Invalid value (at "),
        ("toml", "a = 1\na = 2", "PATH is not valid toml: Cannot overwrite a value"),
        ("toml", "raft.node-id = " + "1" * 5000, "PATH is not valid toml: Exceeds the limit"),
        ("ini", "[raft", "PATH is not valid ini: missing ] after the section name (line 1)"),
        ("ini", "[raft]\nnode-id", "PATH is not valid ini: expected a key and a value (line 2)"),
        ("ini", "a = 'b", "PATH is not valid ini: unterminated quote (line 1)"),
        ("ini", "a = 1\na = 2", "PATH is not valid ini: duplicate key a"),
        ("ini", "[raft]\nnode-id = 0", "raft.node-id in PATH must not be 0"),
        ("env", "RAFT_NODE_ID=0", "RAFT_NODE_ID in PATH must not be 0"),
        ("env", "A", "PATH is not valid env: expected a key and a value (line 1)"),
        ("properties", "raft.node-id = 0", "raft.node-id in PATH must not be 0"),
        ("properties", "= 0", "PATH is not valid properties: expected a key and a value (line 1)"),
        ("hcl", 'raft { address = "a:1" }', "PATH: unsupported file format"),
    ],
)
@pytest.mark.quick_cases(8)
def test_error_names_file_and_key(tmp_path: Path, form: str, text: str, problem: str) -> None:
    path = written(tmp_path, form, text)
    assert str(refusal(path)).startswith(problem.replace("PATH", str(path)))


WORDS = (
    *("raft", "node-id", "kafka.topics", "raft.initial-members", "RAFT_NODE_ID", "config"),
    *("\n", "  ", ": ", "=", "[", "]", "{", "}", ",", "#", "'", '"', "\\", "- ", "&a ", "*a"),
    *("<<", "|", "1", "true", "null", "~", "2024-01-01", ".inf", "0x1", "\0", "\ud7ff", "\\u0000"),
    *("!!int ", "1=a:1"),
)


@pytest.mark.hypothesis
@pytest.mark.parametrize("form", PARSERS)
def test_arbitrary_content_yields_settings_or_one_line_error(
    tmp_path_factory: pytest.TempPathFactory, form: str
) -> None:
    path = tmp_path_factory.mktemp("strange") / f"config.{form}"

    @settings(max_examples=examples(fuzz_examples), database=None)
    @given(lists(sampled_from(WORDS) | text(max_size=3), max_size=25).map("".join))
    def makes_settings_or_one_line(content: str) -> None:
        path.write_bytes(content.encode(errors="surrogatepass"))
        problem = ""
        try:
            raft_settings_of(path)
        except StartError as error:
            problem = f"{error}{error.remedy}"
        assert "\n" not in problem

    makes_settings_or_one_line()


def test_unreadable_files_are_rejected(tmp_path: Path) -> None:
    assert "No such file or directory" in str(refusal(tmp_path / "none.yaml"))
    (tmp_path / "folder.yaml").mkdir()
    assert "Is a directory" in str(refusal(tmp_path / "folder.yaml"))
    (tmp_path / "latin.yaml").write_bytes(b"raft: {wal-dir: \xe9}")
    assert "it is not UTF-8 (line 1): save it as UTF-8" in str(refusal(tmp_path / "latin.yaml"))
    (tmp_path / "large.yaml").write_text("#" * (1 << 20) + "#")
    assert "larger than 1 MiB" in str(refusal(tmp_path / "large.yaml"))
    error = refusal(tmp_path / "plain")
    assert error.remedy == "Use yaml, yml, json, toml, properties, ini or env."


def test_first_file_in_search_order_is_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    home, here = tmp_path / "home", tmp_path / "here"
    (home / ".regatta").mkdir(parents=True)
    here.mkdir()
    monkeypatch.chdir(here)
    environment = {"HOME": str(home)}
    assert find_files(environment) == []
    expected: Path | None = None
    for path in (
        Path("config.env"),
        Path("config.yml"),
        Path("config.yaml"),
        home / ".regatta/config.ini",
        home / ".regatta/config.hcl",
        home / ".regatta/config.json",
    ):
        path.touch()
        expected = path
        assert find_files(environment)[0] == expected
    assert find_files({})[0] == Path("config.yaml")
    Path("config.yaml").unlink()
    Path("config.yaml").mkdir()
    assert find_files({})[0] == Path("config.yml")


def test_file_writable_by_others_is_used_only_if_named_explicitly(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a node started in /tmp would load any library that another user names there."""
    monkeypatch.chdir(tmp_path)
    path = Path("config.yaml")
    path.write_text("kafka: {property: {plugin.library.paths: theirs.so}}")
    path.chmod(0o666)
    with pytest.raises(StartError, match="is writable by another user") as caught:
        gather({}, {})
    assert "--config=config.yaml" in caught.value.remedy
    named = {"config": FlagInput(["config.yaml"], "--config")}
    assert gather(named, {})[1] == path
    path.chmod(0o644)
    assert gather({}, {})[1] == path
