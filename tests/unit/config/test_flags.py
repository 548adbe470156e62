"""Settings as people, editors and other programs write them: accepted, or rejected with a cause."""

import os
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.config import FLAGS, Settings, load
from regatta.config.config_file import read_file
from regatta.config.flags import Address
from regatta.config.sources import find_sources

HOSTS = {1: Address("h1", 1), 2: Address("h2", 2)}


def settings(*arguments: str, **variables: str) -> Settings:
    """Return the settings from a command line and environment variables."""
    sources, warnings, _ = find_sources(FLAGS.read(arguments)[0], variables)
    return load(*sources, warnings=warnings)


def of_file(directory: Path, form: str, text: str) -> Settings:
    """Return the settings from a file."""
    path = directory / f"config.{form}"
    path.write_text(text)
    source, warnings = read_file(FLAGS, path)
    return load(source, warnings=warnings)


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A home directory, with a separate working directory next to it."""
    (tmp_path / "home").mkdir()
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    return tmp_path / "home"


@pytest.mark.parametrize("text", ["a, b", "a,b,", " a ,b", "a,,b", "a,\tb\r"])
def test_lists_allow_spaces_and_trailing_comma_in_every_source(tmp_path: Path, text: str) -> None:
    for name in ("tables.names", "kafka.topics", "api.allowed-hosts"):
        found = [
            settings(f"--{name}={text}"),
            settings(**{name.upper().replace(".", "_").replace("-", "_"): text}),
            of_file(tmp_path, "ini", f"{name} = {text}"),
            of_file(tmp_path, "yaml", f'{name}: "{text}"'),
        ]
        group, _, field = name.replace("-", "_").partition(".")
        values = [getattr(getattr(one, group), field) for one in found]
        assert values == [("a", "b")] * 4


@pytest.mark.parametrize("name", ["tables.delete", "kafka.topics", "api.allowed-hosts"])
def test_inline_comment_in_list_is_rejected(tmp_path: Path, name: str) -> None:
    """`docker run --env-file` keeps such comments, and a table named in one would be deleted."""
    variable = name.upper().replace(".", "_").replace("-", "_")
    for read in (
        lambda: settings(f"--{name}=old # not customers"),
        lambda: settings(**{variable: "old # not customers"}),
        lambda: of_file(tmp_path, "properties", f"{name}=old # not customers"),
    ):
        with pytest.raises(StartError, match="it contains a #, which does not start a comment"):
            read()


def test_remedy_for_invalid_number_shows_flag_default() -> None:
    with pytest.raises(StartError) as caught:
        settings("--tables.max=10k")
    assert caught.value.remedy == "Use a value such as 10000."


@pytest.mark.parametrize("text", ["1=h1:1, 2=h2:2", "1=h1:1,2=h2:2,", "1=h1:1 2=h2:2"])
def test_member_list_allows_spaces_and_trailing_comma(text: str) -> None:
    assert (
        settings("--raft.address=h1:1", f"--raft.initial-members={text}").raft.initial_members
        == HOSTS
    )


def test_table_name_with_space_is_accepted_but_warns_on_command_line(
    tmp_path: Path,
) -> None:
    found = settings("--tables.names=my table,b")
    assert found.tables.names == ("my table", "b")
    assert found.warnings == (
        '--tables.names: "my table" is a single table name: separate names with commas',
    )
    found = of_file(tmp_path, "yaml", "tables: {names: [my table]}")
    assert (found.tables.names, found.warnings) == (("my table",), ())
    assert "is a single table name: separate names" in settings(TABLES_NAMES="a;b").warnings[0]


SIZES = {
    "1GiB": 2**30,
    "1 GiB": 2**30,
    "512M": 512 * 10**6,
    "512Mi": 512 * 2**20,
    "512m": 512 * 10**6,
    "64 MB": 64 * 10**6,
    "1.5g": 1500 * 10**6,
    "1_000_000_000": 10**9,
    "1,000,000,000": 10**9,
    "1 000 000 000": 10**9,
    "1.073741824e+09": 2**30,  # as Helm writes large numbers
    "1073741824.0": 2**30,
    "0x40000000": 2**30,
    "1073741824B": 2**30,
    "1073741824\r": 2**30,
}


@pytest.mark.parametrize("text", SIZES)
def test_common_size_notations_are_accepted(text: str) -> None:
    assert settings(f"--memory.max-bytes={text}").memory.max_bytes == SIZES[text]


@pytest.mark.parametrize(
    "text", ["1,5 GB", "1.000.000", "25%", "lots", "1 iB", "99999999 PB", "-1", "010"]
)
def test_invalid_size_is_rejected_with_valid_example(text: str) -> None:
    with pytest.raises(StartError, match="is not a size in bytes") as caught:
        settings(f"--memory.max-bytes={text}")
    example = caught.value.remedy.removeprefix("Use a value such as ").rstrip(".")
    assert settings(f"--memory.max-bytes={example}").memory.max_bytes == 512 * 2**20


@pytest.mark.parametrize("text", ["~/raft", "$HOME/raft", "${HOME}/raft", " ~/raft\r"])
def test_home_directory_is_expanded_in_paths(tmp_path: Path, home: Path, text: str) -> None:
    for found in (
        settings(f"--raft.node-host-dir={text}"),
        settings(RAFT_NODE_HOST_DIR=text),
        of_file(tmp_path, "yaml", f"raft.node-host-dir: {text}"),
        of_file(tmp_path, "env", f'RAFT_NODE_HOST_DIR="{text.strip()}"'),
    ):
        assert (found.raft.log_dir, found.warnings) == (home / "raft", ())


def test_tilde_without_home_directory_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    """Container users often have no home; a directory named ~ would vanish with the container."""
    monkeypatch.delenv("HOME")
    monkeypatch.setattr(os, "getuid", lambda: 54321)
    with pytest.raises(StartError, match="but this user has no home directory"):
        settings("--raft.node-host-dir=~/raft")


def test_home_directory_is_expanded_in_config_path(home: Path) -> None:
    (home / "config.yaml").write_text("raft.node-id: 7")
    assert settings("--config=~/config.yaml").raft.node_id == 7
    assert settings(REGATTA_CONFIG="~/config.yaml\r").raft.node_id == 7


def test_existing_data_in_directory_with_latin_1_name_stays_in_use(monkeypatch) -> None:
    monkeypatch.setattr("locale.getencoding", lambda: "ISO-8859-1")
    flag = "--raft.node-host-dir=größe"
    assert settings(flag).raft.log_dir.name == "größe"
    for name in (b"gr\xf6\xdfe", "größe".encode()):
        os.mkdir(name)
        Path(os.fsdecode(name), "data.mdb").touch()
        found = os.fsencode(settings(flag).raft.log_dir.name)
        assert found == name


def test_existing_data_in_directory_named_tilde_stays_in_use() -> None:
    """Earlier versions did not expand ~, so expanding it now would hide their data."""
    flags = ("--raft.node-host-dir=~/raft", "--raft.state-machine-dir=~/data")
    for name in ("raft", "data-1-1"):
        Path("~", name).mkdir(parents=True)
        Path("~", name, "data.mdb").touch()
    found = settings(*flags)
    assert (found.raft.log_dir, found.raft.data_dir) == (Path("~/raft"), Path("~/data-1-1"))
    assert [warning.partition(": ")[0] for warning in found.warnings] == [
        flag.partition("=")[0] for flag in flags
    ]
    assert "a ~, which is treated as a directory name" in found.warnings[0]


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("raft.node-host-dir", '"/srv/raft"', "enclosing quotes"),
        ("raft.node-host-dir", "'/srv/raft'", "enclosing quotes"),
        ("raft.node-host-dir", "\u201c/srv/raft\u201d", "enclosing typographic quotes"),
        ("raft.node-host-dir", "/srv/$HOSTNAME/raft", "$HOSTNAME, which is not expanded"),
        ("raft.node-host-dir", "$(HOME)/raft", "$(HOME), which is not expanded"),
        ("raft.node-host-dir", "%APPDATA%/raft", "%APPDATA%, which is not expanded"),
        ("raft.node-host-dir", "{{ .Values.dir }}", "{{ .Values.dir }}, which is not expanded"),
        ("raft.node-host-dir", "/srv/\u00a0raft", "a special space character (U+00A0)"),
        ("raft.node-id", '"1"', "enclosing quotes"),
        ("raft.node-id", "1 # the first", "a #, which"),
        ("raft.node-host-dir", "/srv/raft # was /old", "a #, which"),
        ("raft.address", "$HOSTNAME:5012", "$HOSTNAME, which is not expanded"),
        ("raft.address", "my\u2011host:5012", "the dash \u2011, which"),
        ("raft.initial-members", '{"1": "a:1"}', "enclosing brackets"),
        ("raft.initial-members", "map[1:a:1]", "enclosing brackets"),
        ("dev-mode", "'true'", "enclosing quotes"),
        ("log-level", "\uff29\uff2e\uff26\uff2f", "the full-width character \uff29"),
        ("kafka.timeout", "\u201e10s\u201c", "enclosing typographic quotes"),
    ],
)
@pytest.mark.quick_cases(4)
def test_error_names_stray_characters_in_value(name: str, text: str, reason: str) -> None:
    variable = name.upper().replace(".", "_").replace("-", "_")
    for given in (lambda: settings(f"--{name}={text}"), lambda: settings(**{variable: text})):
        with pytest.raises(StartError) as caught:
            given()
        assert f": it contains {reason}" in str(caught.value)


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("tables.names", '"orders"', "enclosing quotes"),
        ("tables.names", '["orders","customers"]', "enclosing brackets"),
        ("tables.names", "[orders customers]", "enclosing brackets"),
        ("tables.names", "$TABLES", "$TABLES, which is not expanded"),
        ("memberlist.cluster-name", "\u201ckv\u201d", "typographic quotes"),
    ],
)
def test_stray_characters_in_valid_value_cause_warning(name: str, text: str, reason: str) -> None:
    warning = settings(f"--{name}={text}").warnings[0]
    assert warning.startswith(f"--{name}: ")
    assert reason in warning


def test_quoted_token_causes_warning_without_being_shown() -> None:
    (warning,) = settings(TABLES_TOKEN='"hunter2"').warnings
    assert warning.startswith("TABLES_TOKEN in the environment: the value is used literally")
    assert settings(TABLES_TOKEN="$hunter2").warnings == ()


@pytest.mark.parametrize(
    ("form", "text"),
    [
        ("env", 'RAFT_WAL_DIR="/new" # was "/old"'),
        ("ini", '[raft]\nwal-dir = "/new" ; was "/old"'),
        ("ini", "[raft]\nwal-dir = '/new' # isn't '/old'"),
        ("env", "RAFT_WAL_DIR=/new # was '/old'"),
    ],
)
def test_comment_may_end_in_quote(tmp_path: Path, form: str, text: str) -> None:
    assert of_file(tmp_path, form, text).raft.log_dir == Path("/new")


@pytest.mark.parametrize(
    ("form", "text", "warning"),
    [
        (
            "yaml",
            "tables:\n  names:orders\n",
            '"tables" in PATH has a string instead of nested settings: a colon needs a space',
        ),
        (
            "yaml",
            "raft:\n  tls:\n    ca-filename:/a\n",
            '"raft.tls" in PATH has a string instead of nested settings',
        ),
        (
            "yaml",
            "tables:\n  - names: orders\n",
            '"tables" in PATH has a list instead of nested settings: remove the hyphens',
        ),
        (
            "yaml",
            "kafka:\n  wal-dir: /a\n",
            'unknown key "kafka.wal-dir" in PATH: did you mean raft.wal-dir?',
        ),
        (
            "ini",
            "[api]\naddress=http://a:1\nnode-id=2\n",
            'unknown key "api.node-id" in PATH: did you mean raft.node-id?',
        ),
        (
            "toml",
            "node_host_dir = '/a'",
            'unknown key "node_host_dir" in PATH: did you mean raft.node-host-dir?',
        ),
        (
            "json",
            '{"raft": {"nodeHostDir": "/a"}}',
            'unknown key "raft.nodehostdir" in PATH: did you mean raft.node-host-dir?',
        ),
        (
            "env",
            "RAFT_NODE_ID=1\nREGATTA_RAFT_NODE_ID=2",
            "RAFT_NODE_ID in PATH is ignored: REGATTA_RAFT_NODE_ID overrides it",
        ),
    ],
)
def test_ignored_file_settings_cause_warning(
    tmp_path: Path, form: str, text: str, warning: str
) -> None:
    (found,) = of_file(tmp_path, form, text).warnings
    assert found.startswith(warning.replace("PATH", f"{tmp_path}/config.{form}"))


@pytest.mark.parametrize(
    ("form", "text", "reason"),
    [
        ("yaml", "raft:\n  node-id: 1\n  cluster-id:2\n", "a colon needs a space after it"),
        ("yaml", "raft.node-id:1", "a colon needs a space after it"),
        ("json", "{\u201craft.node-id\u201d: 1}", "\u201c is not a valid quote character"),
        ("toml", "raft.wal-dir = \u201c/a\u201d", "\u201c is not a valid quote character"),
        ("toml", "raft.node-id\u00a0= 1", "the line contains a special space character (U+00A0)"),
        ("yaml", "log-level:\u00a0INFO\nraft:\n  node-id: 1\n", "special space character (U+00A0)"),
        ("yaml", "```yaml\nraft.node-id: 1\n```\n", "code fence, probably copied from a web page"),
        ("yaml", "raft:\n  node-id: 1\n   rtt: 1s\n", "or has a colon in an unquoted string"),
        ("yaml", "raft:\n\tnode-id: 1\n", "indent with spaces, not tabs"),
        ("json", '{\n// ours\n"raft.node-id": 1}', "this comment syntax is not supported"),
        ("json", '{"raft.node-id": 1,\n}', "trailing comma before a closing bracket (line 2)"),
    ],
)
def test_syntax_error_names_likely_cause(tmp_path: Path, form: str, text: str, reason: str) -> None:
    with pytest.raises(StartError) as caught:
        of_file(tmp_path, form, text)
    assert str(caught.value).endswith(reason)


def test_overridden_setting_causes_warning(tmp_path: Path) -> None:
    path = tmp_path / "config.yaml"
    path.write_text("raft: {node-id: 3, cluster-id: 1}")
    found = settings(f"--config={path}", "--raft.node-id=1", RAFT_NODE_ID="2", RAFT_CLUSTER_ID="1")
    assert found.warnings == (
        "RAFT_NODE_ID in the environment is ignored: --raft.node-id overrides it",
        f"raft.node-id in {path} is ignored: --raft.node-id overrides it",
    )
    assert settings("--raft.node-id=1", "--raft.node-id=2").warnings == (
        "--raft.node-id is given more than once; only the last value is used",
    )
    image = {"REGATTA_RAFT_NODE_HOST_DIR": "/data/raft"}  # set by the container image
    assert settings("--raft.node-host-dir=/a", **image).warnings == ()
    path.write_text("raft.node-host-dir: /a")
    assert "is ignored" in settings(f"--config={path}", **image).warnings[0]


def test_only_first_file_is_read_and_others_cause_warning() -> None:
    Path("config.yaml").write_text("raft.node-id: 3")
    Path("config.env").write_text("RAFT_NODE_ID=4")
    found = settings()
    assert found.raft.node_id == 3
    assert found.warnings == ("config.env is ignored: config.yaml was found first",)


def test_hint_mentions_txt_suffix_added_by_notepad() -> None:
    Path("config.yaml.txt").touch()
    (warning,) = settings().warnings
    hint = ", but config.yaml.txt exists (Notepad adds .txt)"
    assert warning == f"no configuration file was found{hint}"
    with pytest.raises(StartError) as caught:
        settings("--config=config.yaml")
    assert str(caught.value).endswith(f"No such file or directory{hint}")
    Path("token.txt").touch()
    with pytest.raises(StartError, match=r"but token\.txt exists"):
        settings("--tables.token-filename=token")


def test_variable_with_byte_order_mark_causes_warning() -> None:
    (warning,) = settings(**{"\ufeffRAFT_NODE_ID": "2"}).warnings
    assert warning.startswith("RAFT_NODE_ID in the environment is ignored")


def test_home_directory_is_expanded_in_socket_path(home: Path) -> None:
    for text in ("unix:~/socket", "unix://~/socket", "unix:$HOME/socket"):
        assert settings(f"--api.address={text}").api.address.where == home / "socket"


@pytest.mark.parametrize(
    ("flags", "warning"),
    [
        (
            "--raft.node-host-dir=/a --raft.wal-dir=/b",
            "--raft.node-host-dir has no effect when --raft.wal-dir is set",
        ),
        (
            "--kafka.topics=a --kafka.server-cert-filename=a",
            "--kafka.server-cert-filename has no effect without --kafka.tls",
        ),
        (
            "--api.address=http://a:1 --api.key-filename=a",
            "--api.key-filename has no effect without TLS",
        ),
        ("--tables.enabled=false --tables.token=a", "--tables.token has no effect while"),
        ("--rest.address= --console.write", "--console.write has no effect without --rest.address"),
        ("--api.allowed-hosts=*.example.com", '--api.allowed-hosts: "*.example.com" is not a host'),
        ("--api.ca-filename=a --api.allowed-cn=*", '--api.allowed-cn: "*" is matched literally'),
    ],
)
def test_ineffective_settings_cause_warning(flags: str, warning: str) -> None:
    (found,) = settings(*flags.split()).warnings
    assert found.startswith(warning)


@pytest.mark.parametrize("dash", ["\u2013", "\u2014", "\u2013-"])
def test_flag_with_typographic_dash_is_rejected(dash: str) -> None:
    with pytest.raises(StartError, match="starts with a typographic dash"):
        FLAGS.read([f"{dash}dev-mode"])
