"""Settings as people, editors and other programs write them: taken, or refused by their cause."""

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
    """Return the settings that a command line and variables give."""
    sources, warnings, _ = find_sources(FLAGS.read(arguments)[0], variables)
    return load(*sources, warnings=warnings)


def of_file(directory: Path, form: str, text: str) -> Settings:
    """Return the settings that a file gives."""
    path = directory / f"config.{form}"
    path.write_text(text)
    source, warnings = read_file(FLAGS, path)
    return load(source, warnings=warnings)


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A home, with a working directory beside it."""
    (tmp_path / "home").mkdir()
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    return tmp_path / "home"


@pytest.mark.parametrize("text", ["a, b", "a,b,", " a ,b", "a,,b", "a,\tb\r"])
def test_lists_take_spaces_and_a_last_comma_wherever_they_stand(tmp_path: Path, text: str) -> None:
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
def test_a_comment_where_there_can_be_none_is_no_part_of_a_list(tmp_path: Path, name: str) -> None:
    """As in files for `docker run --env-file`: else a table is deleted that a comment names."""
    variable = name.upper().replace(".", "_").replace("-", "_")
    for read in (
        lambda: settings(f"--{name}=old # not customers"),
        lambda: settings(**{variable: "old # not customers"}),
        lambda: of_file(tmp_path, "properties", f"{name}=old # not customers"),
    ):
        with pytest.raises(StartError, match="it has a # in it, which begins no comment there"):
            read()


def test_the_example_for_a_number_is_one_for_this_flag() -> None:
    with pytest.raises(StartError) as caught:
        settings("--tables.max=10k")
    assert caught.value.remedy == "Write it like 10000."


@pytest.mark.parametrize("text", ["1=h1:1, 2=h2:2", "1=h1:1,2=h2:2,", "1=h1:1 2=h2:2"])
def test_members_do_too(text: str) -> None:
    assert (
        settings("--raft.address=h1:1", f"--raft.initial-members={text}").raft.initial_members
        == HOSTS
    )


def test_a_table_may_have_a_space_in_its_name_and_a_flag_with_one_is_warned_of(
    tmp_path: Path,
) -> None:
    found = settings("--tables.names=my table,b")
    assert found.tables.names == ("my table", "b")
    assert found.warnings == ('--tables.names: "my table" is one table: commas separate several',)
    found = of_file(tmp_path, "yaml", "tables: {names: [my table]}")
    assert (found.tables.names, found.warnings) == (("my table",), ())
    assert "is one table: commas separate several" in settings(TABLES_NAMES="a;b").warnings[0]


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
def test_sizes_are_taken_as_people_write_them(text: str) -> None:
    assert settings(f"--memory.max-bytes={text}").memory.max_bytes == SIZES[text]


@pytest.mark.parametrize(
    "text", ["1,5 GB", "1.000.000", "25%", "lots", "1 iB", "99999999 PB", "-1", "010"]
)
def test_other_sizes_are_refused_with_one_that_is_taken(text: str) -> None:
    with pytest.raises(StartError, match="is not a size in bytes") as caught:
        settings(f"--memory.max-bytes={text}")
    example = caught.value.remedy.removeprefix("Write it like ").rstrip(".")
    assert settings(f"--memory.max-bytes={example}").memory.max_bytes == 512 * 2**20


@pytest.mark.parametrize("text", ["~/raft", "$HOME/raft", "${HOME}/raft", " ~/raft\r"])
def test_a_path_may_begin_at_home(tmp_path: Path, home: Path, text: str) -> None:
    for found in (
        settings(f"--raft.node-host-dir={text}"),
        settings(RAFT_NODE_HOST_DIR=text),
        of_file(tmp_path, "yaml", f"raft.node-host-dir: {text}"),
        of_file(tmp_path, "env", f'RAFT_NODE_HOST_DIR="{text.strip()}"'),
    ):
        assert (found.raft.log_dir, found.warnings) == (home / "raft", ())


def test_who_has_no_home_is_told_so(monkeypatch: pytest.MonkeyPatch) -> None:
    """As the users that containers are given: a directory called ~ would be gone with them."""
    monkeypatch.delenv("HOME")
    monkeypatch.setattr(os, "getuid", lambda: 54321)
    with pytest.raises(StartError, match="and this user has no home directory"):
        settings("--raft.node-host-dir=~/raft")


def test_the_configuration_file_may_be_at_home(home: Path) -> None:
    (home / "config.yaml").write_text("raft.node-id: 7")
    assert settings("--config=~/config.yaml").raft.node_id == 7
    assert settings(REGATTA_CONFIG="~/config.yaml\r").raft.node_id == 7


def test_what_earlier_versions_have_made_in_a_directory_called_tilde_stays_in_use() -> None:
    """They took the path as it is: the data would be missing from one start to the next."""
    flags = ("--raft.node-host-dir=~/raft", "--raft.state-machine-dir=~/data")
    for name in ("raft", "data-1-1"):
        Path("~", name).mkdir(parents=True)
        Path("~", name, "data.mdb").touch()
    found = settings(*flags)
    assert (found.raft.log_dir, found.raft.data_dir) == (Path("~/raft"), Path("~/data-1-1"))
    assert [one.partition(": ")[0] for one in found.warnings] == [
        flag.partition("=")[0] for flag in flags
    ]
    assert "a ~ that is the name of a directory here" in found.warnings[0]


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("raft.node-host-dir", '"/srv/raft"', "quotes around it"),
        ("raft.node-host-dir", "'/srv/raft'", "quotes around it"),
        ("raft.node-host-dir", "\u201c/srv/raft\u201d", "typographic quotes"),
        ("raft.node-host-dir", "/srv/$HOSTNAME/raft", "$HOSTNAME in it"),
        ("raft.node-host-dir", "$(HOME)/raft", "$(HOME) in it"),
        ("raft.node-host-dir", "%APPDATA%/raft", "%APPDATA% in it"),
        ("raft.node-host-dir", "{{ .Values.dir }}", "{{ .Values.dir }} in it"),
        ("raft.node-host-dir", "/srv/\u00a0raft", "a special space in it (U+00A0)"),
        ("raft.node-id", '"1"', "quotes around it"),
        ("raft.node-id", "1 # the first", "a # in it"),
        ("raft.node-host-dir", "/srv/raft # was /old", "a # in it"),
        ("raft.address", "$HOSTNAME:5012", "$HOSTNAME in it"),
        ("raft.address", "my\u2011host:5012", "the dash \u2011 in it"),
        ("raft.initial-members", '{"1": "a:1"}', "brackets around it"),
        ("raft.initial-members", "map[1:a:1]", "brackets around it"),
        ("dev-mode", "'true'", "quotes around it"),
        ("log-level", "\uff29\uff2e\uff26\uff2f", "\uff29 in it"),
        ("kafka.timeout", "\u201e10s\u201c", "typographic quotes"),
    ],
)
def test_what_others_have_left_in_a_value_is_named(name: str, text: str, reason: str) -> None:
    variable = name.upper().replace(".", "_").replace("-", "_")
    for given in (lambda: settings(f"--{name}={text}"), lambda: settings(**{variable: text})):
        with pytest.raises(StartError) as caught:
            given()
        assert f": it has {reason}" in str(caught.value)


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("tables.names", '"orders"', "quotes around it"),
        ("tables.names", '["orders","customers"]', "brackets around it"),
        ("tables.names", "[orders customers]", "brackets around it"),
        ("tables.names", "$TABLES", "$TABLES in it"),
        ("memberlist.cluster-name", "\u201ckv\u201d", "typographic quotes"),
    ],
)
def test_where_a_text_may_be_so_it_is_warned_of(name: str, text: str, reason: str) -> None:
    warning = settings(f"--{name}={text}").warnings[0]
    assert warning.startswith(f"--{name}: ")
    assert reason in warning


def test_a_token_in_quotes_is_warned_of_without_being_shown() -> None:
    (warning,) = settings(TABLES_TOKEN='"hunter2"').warnings
    assert warning.startswith("TABLES_TOKEN in the environment: what is given is taken as it is")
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
def test_a_comment_may_end_in_a_quote(tmp_path: Path, form: str, text: str) -> None:
    assert of_file(tmp_path, form, text).raft.log_dir == Path("/new")


@pytest.mark.parametrize(
    ("form", "text", "warning"),
    [
        (
            "yaml",
            "tables:\n  names:orders\n",
            '"tables" in PATH has a text where its settings should be: a colon needs a space',
        ),
        (
            "yaml",
            "raft:\n  tls:\n    ca-filename:/a\n",
            '"raft.tls" in PATH has a text where its settings',
        ),
        (
            "yaml",
            "tables:\n  - names: orders\n",
            '"tables" in PATH has a list where its settings should be: leave out the hyphens',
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
            "RAFT_NODE_ID in PATH does not count: REGATTA_RAFT_NODE_ID says otherwise",
        ),
    ],
)
def test_settings_that_count_for_nothing_are_named(
    tmp_path: Path, form: str, text: str, warning: str
) -> None:
    (found,) = of_file(tmp_path, form, text).warnings
    assert found.startswith(warning.replace("PATH", f"{tmp_path}/config.{form}"))


@pytest.mark.parametrize(
    ("form", "text", "reason"),
    [
        ("yaml", "raft:\n  node-id: 1\n  cluster-id:2\n", "a colon needs a space after it"),
        ("yaml", "raft.node-id:1", "a colon needs a space after it"),
        ("json", "{\u201craft.node-id\u201d: 1}", "\u201c is no quote there"),
        ("toml", "raft.wal-dir = \u201c/a\u201d", "\u201c is no quote there"),
        ("toml", "raft.node-id\u00a0= 1", "it has a special space (U+00A0)"),
        ("yaml", "log-level:\u00a0INFO\nraft:\n  node-id: 1\n", "a special space (U+00A0)"),
        ("yaml", "```yaml\nraft.node-id: 1\n```\n", "of the page that it was copied from"),
        ("yaml", "raft:\n  node-id: 1\n   rtt: 1s\n", "or has a colon in a text without quotes"),
        ("yaml", "raft:\n\tnode-id: 1\n", "begin it with spaces, not with a tab"),
        ("json", '{\n// ours\n"raft.node-id": 1}', "it has no comments of this kind"),
        ("json", '{"raft.node-id": 1,\n}', "a comma stands before a closing bracket (line 2)"),
    ],
)
def test_a_file_without_its_form_is_refused_by_its_cause(
    tmp_path: Path, form: str, text: str, reason: str
) -> None:
    with pytest.raises(StartError) as caught:
        of_file(tmp_path, form, text)
    assert str(caught.value).endswith(reason)


def test_a_setting_that_another_source_overrules_is_named(tmp_path: Path) -> None:
    path = tmp_path / "config.yaml"
    path.write_text("raft: {node-id: 3, cluster-id: 1}")
    found = settings(f"--config={path}", "--raft.node-id=1", RAFT_NODE_ID="2", RAFT_CLUSTER_ID="1")
    assert found.warnings == (
        "RAFT_NODE_ID in the environment does not count: --raft.node-id says otherwise",
        f"raft.node-id in {path} does not count: --raft.node-id says otherwise",
    )
    assert settings("--raft.node-id=1", "--raft.node-id=2").warnings == (
        "--raft.node-id is given several times, and only the last one counts",
    )
    image = {"REGATTA_RAFT_NODE_HOST_DIR": "/data/raft"}  # for flags to replace
    assert settings("--raft.node-host-dir=/a", **image).warnings == ()
    path.write_text("raft.node-host-dir: /a")
    assert "does not count" in settings(f"--config={path}", **image).warnings[0]


def test_only_the_first_file_is_read_and_the_others_are_named() -> None:
    Path("config.yaml").write_text("raft.node-id: 3")
    Path("config.env").write_text("RAFT_NODE_ID=4")
    found = settings()
    assert found.raft.node_id == 3
    assert found.warnings == ("config.env is not read: config.yaml was found first",)


def test_files_that_notepad_has_called_txt_are_found_out() -> None:
    Path("config.yaml.txt").touch()
    (warning,) = settings().warnings
    hint = ", but there is config.yaml.txt, as Notepad names it"
    assert warning == f"no configuration file is read{hint}"
    with pytest.raises(StartError) as caught:
        settings("--config=config.yaml")
    assert str(caught.value).endswith(f"No such file or directory{hint}")
    Path("token.txt").touch()
    with pytest.raises(StartError, match=r"but there is token\.txt"):
        settings("--tables.token-filename=token")


def test_a_variable_behind_a_byte_order_mark_is_named() -> None:
    (warning,) = settings(**{"\ufeffRAFT_NODE_ID": "2"}).warnings
    assert warning.startswith("RAFT_NODE_ID in the environment does not count")


def test_a_socket_may_be_at_home(home: Path) -> None:
    for text in ("unix:~/socket", "unix://~/socket", "unix:$HOME/socket"):
        assert settings(f"--api.address={text}").api.address.where == home / "socket"


@pytest.mark.parametrize(
    ("flags", "warning"),
    [
        (
            "--raft.node-host-dir=/a --raft.wal-dir=/b",
            "--raft.node-host-dir has no effect beside --raft.wal-dir",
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
        ("--api.allowed-hosts=*.example.com", '--api.allowed-hosts: no host is called "*.example'),
        ("--api.ca-filename=a --api.allowed-cn=*", '--api.allowed-cn: "*" admits that very name'),
    ],
)
def test_settings_that_go_with_others_are_named(flags: str, warning: str) -> None:
    (found,) = settings(*flags.split()).warnings
    assert found.startswith(warning)


@pytest.mark.parametrize("dash", ["\u2013", "\u2014", "\u2013-"])
def test_a_dash_of_a_word_processor_is_no_flag(dash: str) -> None:
    with pytest.raises(StartError, match="begins with a dash that is no hyphen"):
        FLAGS.read([f"{dash}dev-mode"])
