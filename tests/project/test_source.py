"""Rules about the source that no other tool checks."""

import ast
import asyncio
import logging
import os
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

from regatta.base.http2 import Call

pytestmark = pytest.mark.lint

ROOT = Path(__file__).parents[2]
lines_max = 900

# The packages from the lowest to the highest, and what each may import besides itself and the
# modules directly in regatta.base. A name allows everything below it.
ALLOWED: dict[str, str] = {
    "base": "",
    "base.measure": "",
    "base.wire": "",
    "base.http2": "base.wire",
    "base.http1": "base.wire base.http2",
    "pb": "",
    "config": "",
    "raft": "base.wire",
    "storage": "base.measure base.wire raft._codec raft._message raft._storage raft._stable",
    "cluster.replica": "base.wire pb raft storage",
    "cluster.peer": "base.wire pb raft",
    "cluster.members": "pb raft storage cluster.replica",
    "cluster.replica_set": "pb config cluster.peer cluster.members",
    "tables.history": "base.wire pb raft storage cluster.replica",
    "tables.watch": "base pb raft storage cluster.replica tables.history",
    "tables.expiry": "pb storage cluster.replica",
    "tables.snapshots": "pb raft storage cluster.replica tables.history",
    "tables.consistency": "pb storage cluster.replica",
    "tables.kv": "base storage cluster.replica",
    "tables.engine": "pb raft storage cluster.replica cluster.members tables",
    "tables.staging": "pb storage cluster.replica tables.history tables.engine",
    "tables.backups": "base.wire pb storage cluster.replica tables.history tables.snapshots "
    "tables.engine tables.staging",
    "tables.rollback": "pb storage tables.history tables.engine tables.staging",
    "tables.replacement": "pb storage tables.engine tables.staging",
    "kafka": "base.wire pb config.kafka_properties config.topic_settings cluster.replica "
    "tables.engine tables.staging",
    "replication": "pb storage cluster.replica tables",
    "server.net": "base.http2 base.http1",
    "server.api": "base pb cluster.members tables.kv._permissions "
    "tables.kv._txn_request tables.engine tables.backups tables.rollback "
    "tables.replacement tables.staging replication server.net",
    "server.auth": "config tables.kv._permissions server.api",
    "server.workers": "base storage cluster.replica tables.kv server.net server.api",
    "server.admin": "base cluster.peer tables.engine kafka server.net server.api server.workers",
    "server.console": "base pb config tables.engine kafka server.net server.api server.admin",
    "etcd.pb": "",
    "etcd": "base pb config.settings storage cluster.replica tables replication server.net "
    "server.api server.admin.node_parts etcd.pb",
    "etcd.migration": "base pb storage etcd tables.backups",
    "node.reader": "base storage tables.kv server.net server.api server.auth server.workers etcd",
    "node": "*",
    "cli": "*",
    "cli.formats": "*",
    "cli.output": "*",
    "cli.arguments": "*",
    "cli.client": "*",
    "cli.backup_files": "*",
    "cli.importers": "*",
    "cli.processes": "*",
    "cli.watching": "*",
    "cli.syncing": "*",
    "cli.fault_report": "*",
    "cli.subcommands": "*",
    "cli.main": "*",
    "__main__": "*",
}
LAYERS = list(ALLOWED)

# An import from regatta or regatta_client, Cython's cimport included.
IMPORT = re.compile(
    r"^[ \t]*(?:from (regatta(?:_client)?\b[\w.]*) c?import (\([^)]*\)|[^#\n]*)"
    r"|c?import (regatta(?:_client)?\.[\w.]+))",
    re.MULTILINE,
)
RELATIVE_IMPORT = re.compile(r"^[ \t]*from \.\S* c?import .*", re.MULTILINE)
# The wall clock can jump. Only uses such as certificates, key expiry and topic retention need it.
TIME_OF_DAY = re.compile(
    r"\btime\.time(?:_ns)?\b|\b(?:unix_time|unix_ns|CLOCK_REALTIME|gettimeofday|datetime)\b"
)
GO_BY_IT = {
    "regatta/cli/arguments/moments.py",
    "regatta/cli/backup_files/s3_bucket.py",
    "regatta/cli/backup_files/s3_leases.py",
    "regatta/cli/subcommands/dump.py",
    "regatta/cli/subcommands/report.py",
    "regatta/kafka/descriptions.py",
    # These only convert the times in records.
    "regatta/cli/importers/value_texts.py",
    "regatta/kafka/decoding/protobuf_format.py",
    "regatta/kafka/decoding/scalars.py",
    "regatta/kafka/decoding/times.py",
    "regatta/server/api/backups.py",
    "regatta/node/certificate_authority.py",
    "regatta/server/net/certificate_expiry.py",
    "regatta/storage/revision_floors.py",
    "regatta/tables/history/timeline.py",
    "ext/regatta/storage/_recorder.pyx",
    "regatta/base/clock.pyi",
    "regatta/base/times.py",
    "ext/regatta/base/_time_h.pxd",
    "ext/regatta/base/clock.pxd",
    "ext/regatta/base/clock.pyx",
    "ext/regatta/cluster/replica/_cluster_clock.pyx",
}
# Virtual time does not affect code that reads the system clock directly.
SYSTEM_CLOCK = re.compile(
    r"\btime\.(?:monotonic|perf_counter|time\b|time_ns)|\bimport monotonic|\bclock_gettime"
)
READ_THE_SYSTEM_CLOCK = {
    "ext/regatta/base/_time_h.pxd",
    "ext/regatta/base/clock.pxd",
    "clients/python/regatta_client/clock.py",
    "regatta/tables/history/timeline.py",  # compares a time in a request with the present
    # These set the kernel's timers, or wait for sockets in C.
    "regatta/server/net/_timers.pyi",
    "ext/regatta_client/_link.pyx",
    "ext/regatta/base/_scheduling.pxd",  # reads the CPU time, so that the kernel updates it
    # These measure how long work takes.
    "ext/regatta/base/measure/_histogram.pxd",
    "regatta/base/measure/lateness.py",
    "regatta/cli/client/load_generator.py",
    # A backup's manifest has the time of day.
    "clients/python/regatta_client/backup_files.py",
}
# Python has these only if the C library and the kernel headers that it was built with had them.
DEPENDS_ON_BUILD = re.compile(
    r"\bos\.(?:memfd_create|MFD_|pidfd_open|P_PIDFD|copy_file_range|getrandom|GRND_|RWF_)"
    r"|\b(?:signal\.pidfd_|fcntl\.F_\w*SEAL|mmap\.MADV_FREE|select\.EPOLLEXCLUSIVE)"
    r"|\bsocket\.(?:TCP_NOTSENT_LOWAT|SO_INCOMING_|IPPROTO_MPTCP|IPV6_DONTFRAG)"
)
# A pause that is doubled by hand, such as `min(2 * pause_s, …)`, `pause_s *= 2` or `2**attempt`.
DOUBLED_PAUSE = re.compile(
    r"\b(\w+_m?s)\b[^=\n]* = .*(?:\b2 \* [\w.]*\b\1\b|\b\1 \* 2\b)|_m?s \*= 2\b|_m?s \* 2 ?\*\*"
)
UNFINISHED = re.compile(r"\b(?:TODO|FIXME|XXX)\b|/(?:work|root|home)/\w|\.\./shared")

TEXT_SUFFIXES = {".py", ".pyx", ".pxd", ".pyi", ".md", ".toml", ".txt", ".proto", ".yaml", ""}
SKIPPED = {"third_party", "build", "dist", "hack", "__pycache__"}


def files_of_the_project() -> list[Path]:
    """Return every text file outside build and vendor directories, relative to the root."""
    found = []
    for folder, folders, names in os.walk(ROOT):
        folders[:] = filter(is_written, folders)
        found += (Path(folder, name).relative_to(ROOT) for name in filter(is_written, names))
    return sorted(path for path in found if path.suffix in TEXT_SUFFIXES)


def is_written(name: str) -> bool:
    return not (name.startswith(".") or name.endswith(".egg-info") or name in SKIPPED)


def is_generated(path: Path) -> bool:
    return "pb" in path.parts and path.parts[0] in ("regatta", "clients")


FILES = files_of_the_project()
WRITTEN = [path for path in FILES if not is_generated(path)]
CODE = [path for path in WRITTEN if path.suffix in {".py", ".pyx", ".pxd", ".pyi"}]
MODULES = [path for path in CODE if "regatta" in path.parts[:2]]
PYTHON = [path for path in MODULES if path.suffix == ".py"]
CLIENT = [path for path in CODE if "regatta_client" in path.parts or path.parts[0] == "clients"]
CYTHON = [path for path in MODULES + CLIENT if path.suffix == ".pyx"]


def module_of(path: Path) -> str:
    """Return the dotted name of the module that a source file, stub or .pxd file belongs to."""
    parts = path.with_suffix("").parts
    start = next(index for index, part in enumerate(parts) if part.startswith("regatta"))
    return ".".join(parts[start:]).removesuffix(".__init__")


def is_within(name: str, package: str) -> bool:
    return f"{name}.".startswith(f"{package}.")


def layer_of(name: str) -> str | None:
    """Return the innermost layer that contains a dotted name."""
    layers = (layer for layer in LAYERS if is_within(name, f"regatta.{layer}"))
    return max(layers, key=len, default=None)


def imports_of(text: str) -> list[str]:
    """Return the dotted names in the project that *text* imports."""
    found = []
    for package, names, module in IMPORT.findall(text):
        listed = re.findall(r"(\w+)(?: as \w+)?", re.sub("#.*", "", names))
        found += [module] if module else [f"{package}.{name}" for name in listed]
    return found


def is_allowed(layer: str, target: str) -> bool:
    """Return whether a module of *layer* may import *target*."""
    target_layer = layer_of(target)
    if target_layer is None:
        return target == "regatta.__version__" or is_within(target, "regatta_client")
    if target_layer in (layer, "base"):
        return True
    return LAYERS.index(target_layer) < LAYERS.index(layer) and any(
        name == "*" or is_within(target, f"regatta.{name}") for name in ALLOWED[layer].split()
    )


def faults_of(rule: Callable[[Path], Iterable[str]], paths: Iterable[Path]) -> list[str]:
    """Return all violations of *rule*. One test per file would take longer to collect than run."""
    return [f"{path}{fault}" for path in paths for fault in rule(path)]


def test_imports_follow_layer_order():
    def wrong_imports(path: Path) -> Iterator[str]:
        layer = layer_of(module_of(path))
        if layer is None and path.stem != "__init__":
            yield ": add its package to ALLOWED"
        for target in imports_of((ROOT / path).read_text()):
            if layer is None or not is_allowed(layer, target):
                yield f" must not import {target}"

    assert faults_of(wrong_imports, MODULES) == []


def test_imports_are_absolute():
    def relative_imports(path: Path) -> Iterator[str]:
        return (f": {line}" for line in RELATIVE_IMPORT.findall((ROOT / path).read_text()))

    assert faults_of(relative_imports, MODULES) == []


def test_python_modules_have_no_import_cycles():
    """Imports in functions and for type checking count, too."""
    paths = {module_of(path): path for path in PYTHON}
    paths |= {
        module_of(path): path
        for path in CLIENT
        if path.match("*.py") and "regatta_client" in path.parts
    }
    # `from regatta_client import pb` imports a generated package, not a name of regatta_client.
    modules = paths.keys() | {module_of(path) for path in FILES if is_generated(path)}
    graph = {
        module: {
            name if name in modules else name.rpartition(".")[0]
            for name in imports_of((ROOT / path).read_text())
        }
        - {module}
        for module, path in paths.items()
    }
    assert set(TopologicalSorter(graph).static_order()) >= set(paths)  # raises CycleError


def test_server_class_names_are_unique():
    modules = defaultdict(set)
    for path in MODULES:
        for name in re.findall(r"^(?:cdef )?class ([A-Z]\w*)", (ROOT / path).read_text(), re.M):
            modules[name].add(module_of(path))
    assert {name: found for name, found in modules.items() if len(found) > 1} == {}


def test_imports_of_every_form_are_recognized():
    text = (
        "from regatta.base import clock, limits as bounds  # comment\n"
        "    from regatta.base.http2 import (\n        Call,  # comment\n        Session,\n    )\n"
        "from regatta.raft._storage cimport Storage\n"
        "cimport regatta.base.wire._reader\n"
        "import regatta_client.errors as errors\n"
        "from regattas import other\n"
        "from google import regatta\n"
    )
    assert imports_of(text) == [
        *("regatta.base.clock", "regatta.base.limits"),
        *("regatta.base.http2.Call", "regatta.base.http2.Session"),
        *("regatta.raft._storage.Storage", "regatta.base.wire._reader", "regatta_client.errors"),
    ]
    assert RELATIVE_IMPORT.search("from . import a")


def test_upward_imports_are_rejected():
    assert not is_allowed("base.http2", "regatta.server.api.router")
    assert not is_allowed("server.net", "regatta.server.api.router")
    assert not is_allowed("server.admin", "regatta.etcd.figures")
    assert not is_allowed("etcd", "regatta.node.ports")
    assert not is_allowed("cli.output", "regatta.cli.client.target")
    assert not is_allowed("replication", "regatta.config.settings")
    assert not is_allowed("storage", "regatta.raft._core")
    assert is_allowed("storage", "regatta.raft._storage")
    assert is_allowed("server.api", "regatta.tables.engine")


def test_nothing_imports_test_files_and_testing_imports_no_tests() -> None:
    def wrong_imports(path: Path) -> Iterator[str]:
        for line in re.findall(r"^\s*(?:from|import) .*", (ROOT / path).read_text(), re.MULTILINE):
            if re.search(r"\btests\b" if path.parts[0] == "testing" else r"\btest_\w", line):
                yield f": {line.strip()}"

    assert faults_of(wrong_imports, CODE) == []


def test_files_do_not_exceed_line_limit():
    def excess(path: Path) -> Iterator[str]:
        line_count = len((ROOT / path).read_text().splitlines())
        if line_count > lines_max:
            yield f" has {line_count} lines: split it"

    assert faults_of(excess, CODE) == []


def test_no_todo_markers_or_machine_specific_paths():
    def left(path: Path) -> Iterator[str]:
        text = (ROOT / path).read_bytes().decode(errors="replace")
        for number, line in enumerate(text.splitlines(), start=1):
            if match := UNFINISHED.search(line):
                yield f":{number}: {match[0]}"

    assert faults_of(left, (path for path in WRITTEN if path.name != "test_source.py")) == []


def test_kafka_code_uses_no_private_names_of_libraries() -> None:
    def private_names(path: Path) -> Iterator[str]:
        text = (ROOT / path).read_text()
        for match in re.finditer(r"(?<!\bself)\._(?!replace\b|asdict\b|exit\b)[a-z]\w*", text):
            line = text[text.rfind("\n", 0, match.start()) + 1 :].partition("\n")[0]
            if not line.startswith("from regatta."):
                yield f": {line.strip()}"

    modules = [path for path in MODULES if path.parts[:2] == ("regatta", "kafka")]
    assert modules
    assert faults_of(private_names, modules) == []


def test_nothing_depends_on_how_python_was_built() -> None:
    def users(pattern: re.Pattern[str], paths: Iterable[Path]) -> set[str]:
        return {path.stem for path in paths if pattern.search((ROOT / path).read_text())}

    assert users(DEPENDS_ON_BUILD, CODE) == {"memory_files", "pidfd"}
    # Its rules for certificates changed in Python 3.13.
    assert users(re.compile(r"= ssl\.create_default_context"), [*MODULES, *CLIENT]) == {"schemas"}
    # Since Python 3.14 it ignores all errors, so a node would take unreadable data for none.
    stores = [path for path in MODULES if {"storage", "server", "cluster", "node"} & {*path.parts}]
    assert users(re.compile(r"\.exists\(\)"), stores) == {"banner"}


def test_only_listed_modules_use_wall_clock() -> None:
    found = {str(path) for path in MODULES if TIME_OF_DAY.search((ROOT / path).read_text())}
    assert found == GO_BY_IT


def test_logs_of_tables_are_read_only_through_open_log() -> None:
    def users(pattern: str) -> set[str]:
        python = (path for path in MODULES if path.suffix == ".py")
        return {path.stem for path in python if re.search(pattern, (ROOT / path).read_text())}

    assert users(r"\b(encode_changes|read_changes|read_entries|encode_batches)\(") == {"log_reader"}
    assert users(r"\bLogReader\(") == {"continuation", "lineage"}
    assert users(r"\b(changes|outcomes)_after\b") == {"revisions"}


def test_timeouts_use_injectable_clock() -> None:
    sources = [*MODULES, *CLIENT]
    found = {str(path) for path in sources if SYSTEM_CLOCK.search((ROOT / path).read_text())}
    assert found == READ_THE_SYSTEM_CLOCK


def test_pauses_grow_only_through_backoff() -> None:
    def doubled(path: Path) -> Iterator[str]:
        found = DOUBLED_PAUSE.finditer((ROOT / path).read_text())
        return (f": {match[0]}: use regatta.base.waiting.Backoff" for match in found)

    assert faults_of(doubled, MODULES) == []
    assert DOUBLED_PAUSE.search("self.pause_s = min(2 * self.pause_s, pause_s_max)")
    assert DOUBLED_PAUSE.search("waited_s, next_s = waited_s + next_s, next_s * 2")
    assert DOUBLED_PAUSE.search("sleep(first_s * 2 ** (attempt - 1))")
    assert DOUBLED_PAUSE.search("pause_ms *= 2")
    assert not DOUBLED_PAUSE.search("heard_s_max = 2 * protection_s")


def test_missing_features_are_reported_only_by_require() -> None:
    by_hand = re.compile(r"not [\w.]*all_have\(.*:\n(?:.*\n){0,3}?.*Reason.UPGRADE_REQUIRED")
    found = {path.stem for path in PYTHON if by_hand.search((ROOT / path).read_text())}
    assert found == {"peer_messages"}


Definition = ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef


# Methods that override these base classes need no docstring of their own.
BASES = asyncio.BufferedProtocol, asyncio.Protocol, logging.LoggerAdapter, logging.Handler, Call
INHERITED = {name for base in BASES for name in dir(base)}


def is_overload(node: Definition) -> bool:
    """Return whether a definition is an @overload. Its implementation has the docstring."""
    return any(
        isinstance(decorator, ast.Name) and decorator.id == "overload"
        for decorator in node.decorator_list
    )


def public_definitions(body: list[ast.stmt]) -> list[Definition]:
    """Return the public functions and classes of a module, and the methods of these classes."""
    found: list[Definition] = []
    for node in body:
        if isinstance(node, Definition):
            if node.name.startswith("_") or node.name in INHERITED or is_overload(node):
                continue
            found.append(node)
            if isinstance(node, ast.ClassDef):
                found += public_definitions(node.body)
    return found


def test_everything_public_has_a_docstring():
    def undescribed(path: Path) -> Iterator[str]:
        module = ast.parse((ROOT / path).read_text())
        if not ast.get_docstring(module):
            yield ": the module has no docstring"
        for node in public_definitions(module.body):
            if not ast.get_docstring(node):
                yield f":{node.lineno}: {node.name} has no docstring"

    assert (
        faults_of(undescribed, [*PYTHON, *(path for path in CLIENT if path.suffix == ".py")]) == []
    )


# A Cython definition that is visible from Python, up to the end of its signature. Cython-only
# definitions are documented by comments in the .pxd file.
CYTHON_DEFINITION = re.compile(
    r"^[ \t]*(?:def|class)[ \t]+([a-zA-Z]\w*)[^\n:]*(?:\([^)]*\))?[^\n]*:[ \t]*(?:#[^\n]*)?\n"
    r"(\s*\"\"\")?",
    re.MULTILINE,
)


def test_everything_public_in_cython_has_a_docstring():
    def undescribed(path: Path) -> Iterator[str]:
        text = (ROOT / path).read_text()
        contract = ROOT / path.with_suffix(".pxd")
        openings = [text, contract.read_text() if contract.exists() else ""]
        if not any(opening.startswith('"""') for opening in openings):
            yield ": no docstring"
        described = described_in_stub(path) | INHERITED
        for match in CYTHON_DEFINITION.finditer(text):
            if not match[2] and match[1] not in described:
                line = text.count("\n", 0, match.start()) + 1
                yield f":{line}: {match[1]} has no docstring here or in its stub"

    assert faults_of(undescribed, CYTHON) == []


def described_in_stub(path: Path) -> set[str]:
    """Return the names that have a docstring in the stub of a compiled module."""
    package = ROOT / "clients/python" if path in CLIENT else ROOT
    stub = package / Path(*path.parts[1:]).with_suffix(".pyi")
    if not stub.exists():
        return set()
    definitions = public_definitions(ast.parse(stub.read_text()).body)
    return {node.name for node in definitions if ast.get_docstring(node)}


def test_cython_definitions_of_every_form_are_recognized():
    text = (
        "cdef class A:\n"
        "    def put(self, bytes key):\n"
        "        return key\n"
        "    def _hidden(self):\n"
        "        pass\n"
        "    def get(self, bytes key,\n"
        "            int count=0):  # why\n"
        '        """Return it."""\n'
    )
    found = [(match[1], bool(match[2])) for match in CYTHON_DEFINITION.finditer(text)]
    assert found == [("put", False), ("get", True)]


def test_architecture_page_lists_packages_in_import_order() -> None:
    text = (ROOT / "docs/internals/architecture.md").read_text().partition("\n## Packages\n")[2]
    listed = re.findall(r"^\| `([\w/]+)` \|", text, re.MULTILINE)
    assert listed == [layer.replace(".", "/") for layer in LAYERS[:-2]]
