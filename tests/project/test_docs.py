"""The documentation matches the code, and its commands work."""

import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from google.protobuf.struct_pb2 import Struct

from regatta import __version__
from regatta.base.errors import HTTP_STATUS, TOO_BUSY, Code, RegattaError
from regatta.config import FLAGS
from regatta.config.flags import BOOL, Flag
from regatta.config.ignored_flags import no_effect
from regatta.pb import maintenance_pb2, regatta_pb2
from regatta.server.api.rest import ROUTES
from testing import java
from testing.daemon import free_port
from testing.toolchains import missing_tools
from tests.integration.cli.grammar import LEAVES, hidden_flags
from tools import chart
from tools.openapi import messages_in, tables as tables_of
from tools.proto_comments import comments

ROOT = Path(__file__).parents[2]
PAGES = [
    ROOT / "README.md",
    ROOT / "CHANGELOG.md",
    ROOT / "CONTRIBUTING.md",
    *(
        page
        for folder in ("docs", "tests", "bench")
        for page in sorted((ROOT / folder).rglob("*.md"))
    ),
]
CLIENT_PAGE = ROOT / "clients/python/README.md"
USER_PAGES = [
    *(ROOT / "README.md", ROOT / "tools/package.md", CLIENT_PAGE),
    *sorted((ROOT / "docs").glob("*.md")),
]
MANUAL = [*USER_PAGES, *sorted((ROOT / "docs/internals").glob("*.md"))]
# The pages that may mention old versions.
ABOUT_VERSIONS = ("upgrading.md",)
RELEASES = re.findall(r"^## (\d+\.\d+)\.", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
OLD = "|".join(map(re.escape, RELEASES[1:]))
# A number with a unit is a measurement. An earlier version "of" something else is a key's.
OLD_VERSION = re.compile(
    rf"(?<![\d.])(?:{OLD})(?:\.\d+)?(?!\.?\d| ?(?:%|(?:[mµ]?s|[KMG]i?B)\b))"
    r"|\b(?:earlier|older|old) (?:versions?|releases?)\b(?!\W* of (?!Regatta))",
    re.IGNORECASE,
)
LINK = re.compile(r"\]\(([^)#:]*)(?:#([^)]*))?\)")
HEADING = re.compile(r"^#+ (.*)$", re.MULTILINE)
QUOTED = re.compile(r"`(\w+)`")
MAKEFILE = "".join(path.read_text() for path in [ROOT / "Makefile", *ROOT.glob("tools/make/*.mk")])
# A code block of a page, optionally preceded by the name of the file that it belongs in.
CODE_BLOCK = re.compile(r"(?:^`(\S+)`:\n\n)?^```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COLOUR = re.compile(r"\x1b\[[\d;]*m")  # ANSI colour codes, which Maven prints
READY = re.compile(r"gRPC and REST on https://[\w.]+:(\d+)")
SERVICES = dict(regatta_pb2.DESCRIPTOR.services_by_name)
BACKUPS = maintenance_pb2.DESCRIPTOR.services_by_name["Maintenance"]
TABULATED = ("KV", "Watch", "History")  # the services whose fields api.md lists
# The sections of api.md that have a heading for each method, by service.
SECTIONS = {"KV": "KV", "Watch": "Changes", "History": "History", "Tables": "Tables"}


def row(flag: Flag) -> str:
    """Return a flag's row in docs/configuration.md."""
    is_off = flag.kind is BOOL and flag.default == "false"
    default = "false" if is_off else f"`{flag.default}`" if flag.default else ""
    return f"| `--{flag.name}` | {flag.kind.name} | {default} | {flag.help} |"


def section_of(page: str, heading: str) -> str:
    """Return the text under a heading of a page."""
    return (ROOT / page).read_text().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]


def blocks(page: str, heading: str, language: str = "sh") -> list[str]:
    """Return the code blocks in *language* under a heading of a page."""
    text = section_of(page, heading)
    return re.findall(rf"^```{language}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)


def anchor(heading: str) -> str:
    """Return the link anchor of a heading."""
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def shell(directory: Path, command: str) -> None:
    """Run a command from a page verbatim."""
    subprocess.run(["bash", "-ec", command], cwd=directory, check=True, timeout=20)


@contextmanager
def node(directory: Path, command: str) -> Iterator[int]:
    """Start a node with a documented command on a free port; yield the port once it serves."""
    environment = {
        "HOME": str(directory),
        "PATH": os.environ["PATH"],
        "PYTHONPATH": os.environ.get("PYTHONPATH", str(ROOT)),
        "REGATTA_API_ADDRESS": "localhost:0",
        "REGATTA_REST_ADDRESS": "http://127.0.0.1:0",
    }
    process = subprocess.Popen(
        ["bash", "-ec", f"exec {command}"],
        cwd=directory,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    assert process.stdout is not None
    try:
        lines = []
        for line in process.stdout:
            lines.append(line)
            if found := READY.search(line):
                yield int(found[1])
                return
        pytest.fail("".join(lines))
    finally:
        process.terminate()
        process.communicate(timeout=20)


def shake_hands(port: int, authority: Path) -> None:
    """Complete a TLS handshake with the strict verification of the latest Python."""
    context = ssl.create_default_context(cafile=authority)
    context.verify_flags |= ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
    address = ("localhost", port)
    with (
        socket.create_connection(address, timeout=10) as plain,
        context.wrap_socket(plain, server_hostname="localhost"),
    ):
        pass


def test_configuration_page_matches_flags() -> None:
    lines = (ROOT / "docs/configuration.md").read_text().splitlines()
    listed = [line for line in lines if line.startswith("| `--")]
    ignored = {name for name, flag in FLAGS.by_name.items() if flag.help.startswith(no_effect)}
    assert listed == [row(flag) for flag in FLAGS.by_name.values() if flag.name not in ignored]
    page = (ROOT / "docs/compatibility.md").read_text()
    items = page.partition(f"are {no_effect}")[2].split("\n\n")[1]
    assert sorted(re.findall(r"`--([\w.-]+)`", items)) == sorted(ignored)


def tables(document: str) -> dict[str, list[list[str]]]:
    """Return a document's tables as rows of cells, keyed by the start of their headers."""
    return tables_of((ROOT / "docs" / document).read_text())


def name_of(message: Any) -> str:
    """Return a message's name, without the package if it is ours."""
    if message is Struct.DESCRIPTOR:
        return str(message.full_name)
    return str(message.full_name).removeprefix(f"{message.file.package}.")


def is_map_entry(message: Any) -> bool:
    """Return whether a message is the entry type of a map field."""
    return message is not None and bool(message.GetOptions().map_entry)


def type_of(field: Any) -> str:
    """Return a field's type as written in the .proto file."""
    kinds = {field.TYPE_BYTES: "bytes", field.TYPE_BOOL: "bool", field.TYPE_STRING: "string"}
    kinds |= {field.TYPE_INT64: "int64", field.TYPE_UINT64: "uint64", field.TYPE_UINT32: "uint32"}
    kinds |= {field.TYPE_DOUBLE: "double"}
    if is_map_entry(field.message_type):
        return f"map<{', '.join(map(type_of, field.message_type.fields))}>"
    if field.message_type is not None:
        name = name_of(field.message_type)
    else:
        name = kinds[field.type] if field.enum_type is None else field.enum_type.name
    return f"repeated {name}" if field.is_repeated else name


def test_api_page_lists_every_route() -> None:
    listed = {
        route.strip("`").replace("METHOD", method): f"/regatta.v1.{service.strip('`')}/{method}"
        for route, service, methods in tables("api.md")["route"]
        for method in QUOTED.findall(methods)
    }
    expected = {}
    for path, route in ROUTES.items():
        service, _, method = route.grpc_path.rpartition("/")
        expected[path] = f"{service}/{method.lower()}"
    assert listed == expected


def messages_of(service: Any) -> list[Any]:
    """Return the message types in a service's requests and responses."""
    ends = [end for method in service.methods for end in (method.input_type, method.output_type)]
    return [message for end in ends for message in messages_in(end) if not is_map_entry(message)]


@pytest.mark.parametrize(
    "service", [*SERVICES.values(), BACKUPS], ids=lambda found: found.full_name
)
def test_api_page_names_every_method(service: Any) -> None:
    if service.name in SECTIONS:
        named = HEADING.findall(section_of("docs/api.md", SECTIONS[service.name]))
    elif service is BACKUPS or service.name == "Staging":
        heading = "Backups" if service is BACKUPS else "Staging"
        named = QUOTED.findall(section_of("docs/api.md", heading))
    else:
        rows = [row[1] for row in tables("api.md")["service"] if row[0] == f"`{service.name}`"]
        named = QUOTED.findall(" ".join(rows))
    assert [method.name for method in service.methods if method.name not in named] == []


@pytest.mark.parametrize("service", TABULATED)
def test_api_page_describes_every_field(service: str) -> None:
    found = tables("api.md")
    common = [row[:2] for row in found["common field"]]
    # Each operation of a transaction has one row that lists its fields.
    parts = {kind: fields for _, kind, fields in found["RequestOp"] + found["ResponseOp"]}
    for message in messages_of(SERVICES[service]):
        name = name_of(message)
        fields = [[f"`{field.name}`", type_of(field)] for field in message.fields]
        if name in parts:
            assert parts[name] == ", ".join(field for field, _ in fields)
        else:
            listed = [row[:2] for row in found[name] if row[:2] not in common]
            assert listed == [field for field in fields if field not in common]


@pytest.mark.parametrize(
    "service",
    [*(SERVICES[name] for name in SERVICES if name not in TABULATED), BACKUPS],
    ids=lambda service: service.full_name,
)
def test_proto_files_describe_what_api_page_leaves_to_them(service: Any) -> None:
    found = tables("api.md")
    common = [name.strip("`") for name, *_ in found["common field"]]
    fields = [
        field
        for message in messages_of(service)
        if message.file.package != "mvcc.v1" and name_of(message) not in found
        for field in message.fields
        if field.name not in common
    ]
    names = [element.full_name for element in (*service.methods, *fields)]
    assert [name for name in names if name not in comments()] == []


def test_api_page_lists_every_error_code_with_http_status() -> None:
    listed = {Code[name.strip("`")]: rest for name, *rest in tables("api.md")["code"]}
    assert listed.keys() == {Code.CANCELLED, *(kind.code for kind in RegattaError.__subclasses__())}
    for code, (number, status, *_) in listed.items():
        assert (int(number), int(status)) == (code, HTTP_STATUS[code])


def test_api_page_quotes_overload_error_text() -> None:
    assert f"`{TOO_BUSY}`" in (ROOT / "docs/api.md").read_text()


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_links_flags_and_make_targets_exist(page: Path) -> None:
    text = page.read_text()
    for name in re.findall(r"(?:`|^)make ([a-z0-9-]+)", text, re.MULTILINE):
        assert re.search(rf"^{name}:.* ## ", MAKEFILE, re.MULTILINE), name
    for target, name in LINK.findall(text):
        path = page.parent / target if target else page
        assert path.exists(), target
        if name:
            assert name in map(anchor, HEADING.findall(path.read_text())), f"{target}#{name}"
    for name in re.findall(r"--([a-z]+\.[a-z.-]+[a-z])", text):
        assert name in FLAGS.by_name, name


def page_id(page: Path) -> str:
    """Return a page's path in the repository."""
    return str(page.relative_to(ROOT))


@pytest.mark.parametrize(
    "page", [page for page in USER_PAGES if page.name not in ABOUT_VERSIONS], ids=page_id
)
def test_only_the_page_on_upgrading_mentions_old_versions(page: Path) -> None:
    assert OLD_VERSION.findall(" ".join(page.read_text().split())) == []


def test_old_version_is_told_from_other_numbers() -> None:
    for text in "nodes of 0.8.", "a 0.7 node", "in 0.6.0, it", "Earlier versions wrote":
        assert OLD_VERSION.search(text), text
    for text in "10.0.0.7:80", "0.8 s", "0.75", "old versions of a key":
        assert not OLD_VERSION.search(text), text


@pytest.mark.parametrize("page", [*MANUAL, ROOT / "docs/images/overview.svg"], ids=page_id)
def test_leader_cluster_has_one_name(page: Path) -> None:
    names = r"\bhubs?\b|\b(?:origin|upstream)\s+cluster"
    assert re.findall(names, page.read_text(), re.IGNORECASE) == []


def hidden_spellings_in(text: str) -> list[str]:
    """Return the commands in a text that have a hidden flag, each with that flag."""
    # A code span may continue on the next line. It may omit `regatta`, and an action's command.
    text = re.sub(r"\\\n", " ", text)
    parts = re.split(r"^ *```.*$", text, flags=re.MULTILINE)
    spans = [span for prose in parts[::2] for span in prose.split("`")[1::2]]
    lines = [line for block in parts[1::2] for line in block.splitlines()]
    found = []
    for part in (part for line in spans + lines for part in re.split(r"[|;&()]", line)):
        typed = " ".join(part.split()).rpartition("regatta ")[2]
        flags = set(re.findall(r"(?<= )--?[a-z-]+", typed.partition(" -- ")[0]))
        for command in LEAVES:
            action = command.split()[-1]
            if typed.startswith((f"{command} ", f"{action} ")):
                found += [f"{command} {flag}" for flag in sorted(flags & hidden_flags(command))]
    return found


@pytest.mark.parametrize("page", MANUAL, ids=page_id)
def test_examples_use_the_documented_flags(page: Path) -> None:
    assert hidden_spellings_in(page.read_text()) == []


def test_hidden_spelling_is_detected() -> None:
    text = """Run `regatta diff t\n--from=1` or `set-retention t --to=1d`, not `rollback t --to=1`.
```sh
regatta dump t --format=csv | regatta load u --format=csv
```"""
    assert hidden_spellings_in(text) == [
        "diff --from",
        "tables set-retention --to",
        "dump --format",
    ]


def test_compatibility_page_lists_every_older_spelling() -> None:
    listed = {
        (command, flag)
        for commands, flags, _ in tables("compatibility.md")["command"]
        for name in re.findall("`(.+?)`", commands)
        for command in LEAVES
        if name in (command, command.split()[0])
        for flag in re.findall("`(.+?)`", flags)
    }
    without_effect = {"--yes", "--if-running"}  # only accepted, as their sibling actions have them
    assert listed == {
        (command, flag) for command in LEAVES for flag in hidden_flags(command) - without_effect
    }


def test_make_help_lists_ten_targets_and_help_all_lists_all() -> None:
    def listed(target: str) -> set[str]:
        output = subprocess.check_output(["make", "-s", target], cwd=ROOT, text=True)
        return set(re.findall(r"^  (\S+) ", output, re.MULTILINE))

    documented = set(re.findall(r"^([a-z0-9-]+):.* ## ", MAKEFILE, re.MULTILINE))
    assert len(listed("help")) == 10
    assert listed("help-all") == documented - {"help", "help-all"}


def test_readme_links_to_every_page() -> None:
    linked = {target for target, _ in LINK.findall((ROOT / "README.md").read_text())}
    pages = {str(path.relative_to(ROOT)) for path in (ROOT / "docs").rglob("*.md")}
    assert pages <= linked


def test_package_page_has_no_relative_links() -> None:
    assert not LINK.search((ROOT / "tools/package.md").read_text())


def test_chart_shows_the_results_of_the_performance_page() -> None:
    drawn = chart.chart(chart.PAGE.read_text())
    assert (ROOT / "docs/images/performance.svg").read_text() == drawn + "\n", "run `make chart`"


def test_changelog_starts_with_current_version() -> None:
    first = re.search(r"^## (\S+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert first is not None
    assert first[1] == __version__


@pytest.mark.long
def test_node_stores_data_in_documented_directory(tmp_path: Path) -> None:
    make_certificate, start = blocks("docs/install.md", "Keep your data")
    shell(tmp_path, make_certificate.replace("regatta cert", f"{sys.executable} -m regatta cert"))
    assert start.startswith("regatta ")
    with node(tmp_path, f"{sys.executable} -m {start}") as port:
        shake_hands(port, tmp_path / "ca.crt")
        assert (tmp_path / "regatta-data/data-1-1/data.mdb").exists()


@pytest.mark.long
def test_node_starts_with_documented_production_configuration(tmp_path: Path) -> None:
    for command in blocks("docs/production.md", "Certificate"):
        shell(tmp_path, command.replace("regatta cert", f"{sys.executable} -m regatta cert"))
    (tmp_path / "kv.example.com").rename(tmp_path / "tls")
    (text,) = blocks("docs/production.md", "Configuration", "yaml")
    text = text.replace("/etc/regatta", str(tmp_path)).replace("/var/lib/regatta", str(tmp_path))
    (tmp_path / "config.yaml").write_text(text)
    with node(tmp_path, f"{sys.executable} -m regatta --config=config.yaml") as port:
        shake_hands(port, tmp_path / "ca.crt")


@cache
def packages_can_be_had() -> bool:
    """Return whether the package registries are reachable."""
    command = [sys.executable, "-m", "pip", "index", "versions", "grpcio-tools"]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


@pytest.mark.parametrize(
    ("heading", "programs"),
    [
        ("Python", []),
        ("Go", ["go"]),
        ("Watch and lock in Go", ["go"]),
        ("Java", ["javac", "mvn"]),
        ("Watch and lock in Java", ["javac", "mvn"]),
        ("Node", ["node"]),
    ],
)
@pytest.mark.long
def test_quick_start_works_verbatim(tmp_path: Path, heading: str, programs: list[str]) -> None:
    if missing := missing_tools(*programs):
        pytest.skip(f"needs {missing}")
    if not packages_can_be_had():
        pytest.skip("needs access to the package registries")
    (checkout := tmp_path / "regatta").mkdir()
    for folder in ("proto", "clients", "docs/examples"):
        shutil.copytree(ROOT / folder, checkout / folder)
    write_protoc(tmp_path / "bin")
    page = (ROOT / "docs/quick-start.md").read_text().replace("~/regatta", str(checkout))
    directories = "--raft.node-host-dir=raft --raft.state-machine-dir=data"
    start = f"{sys.executable} -m regatta --dev-mode --api.reflection-api {directories}"
    etcd_address = "127.0.0.1:2379", f"127.0.0.1:{free_port()}"
    if heading.startswith("Watch and lock"):
        start += " " + re.findall(r"`make run ARGS=(\S+)`", page)[0].replace(*etcd_address)
    with node(checkout, start) as port:
        address = "localhost:8443", f"localhost:{port}"
        page = page.replace(*address)
        for path in filter(Path.is_file, (checkout / "docs/examples").rglob("*")):
            path.write_text(path.read_text().replace(*address).replace(*etcd_address))
        shell(tmp_path, next(text for _, kind, text in CODE_BLOCK.findall(page) if kind == "sh"))
        section = page.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
        follow(tmp_path / "hello", section, tmp_path / "bin")


def write_protoc(directory: Path) -> None:
    """Create a `protoc` command that wraps the one in grpcio-tools."""
    directory.mkdir()
    (directory / "protoc").write_text(
        f'#!/bin/sh\nexec {sys.executable} -m grpc_tools.protoc "$@"\n'
    )
    (directory / "protoc").chmod(0o755)


def follow(directory: Path, section: str, programs: Path) -> None:
    """Create the files of a section, run its commands, and check the documented output."""
    chunks = CODE_BLOCK.findall(section)
    for name, _, text in chunks:
        if name:
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_text(text)
    commands = "".join(text for _, kind, text in chunks if kind == "sh")
    done = subprocess.run(
        ["bash", "-ec", commands],
        cwd=directory,
        env=os.environ | java.MAVEN | {"PATH": f"{programs}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    outputs = [text for _, kind, text in chunks if kind == "text"]
    assert outputs
    shown = COLOUR.sub("", done.stdout)
    for text in outputs:
        assert text.rstrip() in shown
