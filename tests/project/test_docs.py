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
from regatta.pb import maintenance_pb2, regatta_pb2, replication_pb2
from regatta.server.api.rest import ROUTES
from testing import java
from testing.daemon import free_port
from testing.toolchains import missing_tools
from tools.openapi import messages_in, tables as tables_of

ROOT = Path(__file__).parents[2]
PAGES = [
    ROOT / "README.md",
    ROOT / "CONTRIBUTING.md",
    *(
        page
        for folder in ("docs", "tests", "bench")
        for page in sorted((ROOT / folder).rglob("*.md"))
    ),
]
LINK = re.compile(r"\]\(([^)#:]*)(?:#([^)]*))?\)")
HEADING = re.compile(r"^#+ (.*)$", re.MULTILINE)
MAKEFILE = "".join(path.read_text() for path in [ROOT / "Makefile", *ROOT.glob("tools/make/*.mk")])
# A code block of a page, optionally preceded by the name of the file that it belongs in.
PIECE = re.compile(r"(?:^`(\S+)`:\n\n)?^```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COLOUR = re.compile(r"\x1b\[[\d;]*m")  # ANSI colour codes, which Maven prints
READY = re.compile(r"gRPC and REST on https://[\w.]+:(\d+)")


def row(flag: Flag) -> str:
    """Return a flag's row in docs/configuration.md."""
    is_off = flag.kind is BOOL and flag.default == "false"
    default = "false" if is_off else f"`{flag.default}`" if flag.default else ""
    return f"| `--{flag.name}` | {flag.kind.name} | {default} | {flag.help} |"


def blocks(page: str, heading: str, language: str = "sh") -> list[str]:
    """Return the code blocks in *language* under a heading of a page."""
    text = (ROOT / page).read_text().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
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
    assert listed == [row(flag) for flag in FLAGS.by_name.values()]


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
    expected = [[f"`{path}`", f"`{route.grpc_path[1:]}`"] for path, route in ROUTES.items()]
    assert tables("api.md")["route"] == expected


def test_api_page_describes_every_method_and_field() -> None:
    text, found = (ROOT / "docs/api.md").read_text(), tables("api.md")
    # Each operation of a transaction has one row that lists its fields.
    parts = {kind: fields for _, kind, fields in found["RequestOp"] + found["ResponseOp"]}
    services = regatta_pb2.DESCRIPTOR.services_by_name.values()
    for method in [method for service in services for method in service.methods]:
        assert f"\n### {method.name}\n" in text
        for message in [*messages_in(method.input_type), *messages_in(method.output_type)]:
            name, names = name_of(message), [f"`{field.name}`" for field in message.fields]
            if name in parts:
                assert parts[name] == ", ".join(names)
            elif names and not is_map_entry(message):
                listed = [[f"`{field.name}`", type_of(field)] for field in message.fields]
                assert [row[:2] for row in found[name]] == listed


def test_api_page_describes_backups() -> None:
    text, found = (ROOT / "docs/api.md").read_text(), tables("api.md")
    for message in (
        *(maintenance_pb2.BackupRequest, maintenance_pb2.RestoreInfo),
        *(maintenance_pb2.RestoreResponse, replication_pb2.SnapshotChunk, regatta_pb2.HashRequest),
    ):
        listed = [[f"`{field.name}`", type_of(field)] for field in message.DESCRIPTOR.fields]
        assert [row[:2] for row in found[message.DESCRIPTOR.name]] == listed
    for method in ("Backup", "Restore"):
        assert f"\n### {method}\n" in text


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
        assert (tmp_path / "regatta/data-1-1/data.mdb").exists()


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
    if heading.startswith("Watch and lock"):
        page = page.replace("127.0.0.1:2379", f"127.0.0.1:{free_port()}")
        start += " " + re.findall(r"`make run ARGS=(\S+)`", page)[0]
    with node(checkout, start) as port:
        page = page.replace("localhost:8443", f"localhost:{port}")
        for path in filter(Path.is_file, (checkout / "docs/examples").rglob("*")):
            path.write_text(path.read_text().replace("localhost:8443", f"localhost:{port}"))
        shell(tmp_path, next(text for _, kind, text in PIECE.findall(page) if kind == "sh"))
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
    pieces = PIECE.findall(section)
    for name, _, text in pieces:
        if name:
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_text(text)
    commands = "".join(text for _, kind, text in pieces if kind == "sh")
    done = subprocess.run(
        ["bash", "-ec", commands],
        cwd=directory,
        env=os.environ | java.MAVEN | {"PATH": f"{programs}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    outputs = [text for _, kind, text in pieces if kind == "text"]
    assert outputs
    shown = COLOUR.sub("", done.stdout)
    for text in outputs:
        assert text.rstrip() in shown
