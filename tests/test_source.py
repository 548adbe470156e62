"""Rules about the source that no other tool checks."""

import ast
import asyncio
import logging
import os
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

ROOT = Path(__file__).parent.parent
lines_max = 900

# Layer to what it may import beside itself and USED_BY_ALL_LAYERS; a dotted name allows only that
# module. Only names further up in this table may be on the right.
EVERYTHING = {"*"}
ALLOWED: dict[str, set[str]] = {
    "errors": set(),
    "limits": set(),
    "clock": set(),
    "files": set(),
    "printable": set(),
    "saved_text": set(),
    "pem": {"saved_text"},
    "paced_log": set(),
    "measure": set(),
    "pb": set(),
    "wire": set(),
    "http2": {"wire"},
    "raft": {"wire"},
    "store": {"files", "measure", "wire", "raft._message", "raft._storage", "raft._stable"},
    "replica": {"pb", "printable", "raft", "store", "wire"},
    "peer": {"files", "printable", "paced_log", "pb", "wire", "raft"},
    "history": {"pb", "wire", "raft", "store", "replica"},
    "expiry": {"pb", "raft", "store", "replica", "history"},
    "copies": {"printable", "pb", "raft", "store", "replica", "history"},
    "members": {"printable", "pb", "raft", "store", "replica"},
    "kv": {"measure", "wire", "http2", "raft", "store", "replica", "history"},
    "engine": {
        *(
            "printable",
            "paced_log",
            "measure",
            "pb",
            "raft",
            "store",
            "replica",
            "history",
            "expiry",
            "copies",
            "members",
            "kv",
        ),
    },
    "backups": {"printable", "pb", "wire", "store", "copies", "engine"},
    "kafka": {"files", "pem", "measure", "pb", "wire", "replica", "engine", "backups"},
    "config": {"files", "saved_text", "kafka.properties"},
    "following": {"printable", "pb", "store", "replica", "history", "engine", "config", "backups"},
    "api": {
        *("measure", "pb", "wire", "http2", "kv._access", "kv._txn_request", "engine", "members"),
        *("backups", "following", "printable"),
    },
    "net": {"files", "pem", "printable", "paced_log", "http2", "api"},
    "access": {
        *(
            "files",
            "printable",
            "saved_text",
            "paced_log",
            "kv._access",
            "config",
            "api",
            "net.tls",
        ),
    },
    "logs": {"printable"},
    "workers": {"measure", "http2", "store", "replica", "kv", "api", "net", "access", "logs"},
    "admin": {
        *("printable", "measure", "http2", "peer", "engine", "kafka", "api", "net", "workers"),
    },
    "console": {
        *("http2", "kafka", "measure", "pb", "engine", "config", "api", "net", "admin"),
    },
    "node": EVERYTHING,
    "command": EVERYTHING,
    "cli": EVERYTHING,
    "__main__": EVERYTHING,
}
LAYERS = list(ALLOWED)
USED_BY_ALL_LAYERS = {"errors", "limits", "clock", "__version__"}

# What the subcommands share: packages that import only from those above them.
SHARED_BY_COMMANDS = [
    *("formats", "output", "arguments", "client", "backup_files", "pair_files"),
    *("processes", "watching", "fault_report"),
]
USED_BY_ALL = {"exits", "installation", "names"}  # modules beside the subcommands

# What a line imports from regatta, Cython's cimport included.
IMPORT = re.compile(
    r"^[ \t]*(?:from[ \t]+regatta[ \t]+c?import[ \t]+(\w+)"
    r"|from[ \t]+regatta\.([\w.]+)|c?import[ \t]+regatta\.([\w.]+))",
    re.MULTILINE,
)
SEVERAL_AT_ONCE = re.compile(
    r"^[ \t]*from[ \t]+(?:regatta[ \t]+c?import[ \t]+(?:\(|\w+(?: as \w+)?,)|\.)", re.MULTILINE
)
# Somebody may set the time of day. Certificates, deadlines and what topics drop go by it.
TIME_OF_DAY = re.compile(
    r"\btime\.time(?:_ns)?\b|\b(?:unix_time|unix_ns|CLOCK_REALTIME|gettimeofday|datetime)\b"
)
GO_BY_IT = {
    "regatta/command/dump.py",
    "regatta/command/report.py",
    "regatta/kafka/descriptions.py",
    "regatta/node/authority.py",
    "regatta/net/certificate_expiry.py",
    "regatta/store/revision_floors.py",
    "regatta/clock.pyi",
    "ext/regatta/clock.pxd",
    "ext/regatta/clock.pyx",
    "ext/regatta/replica/_clock.pyx",
}
# Virtual time does not reach what reads the system's clock itself.
SYSTEM_CLOCK = re.compile(
    r"\btime\.(?:monotonic|perf_counter|time\b|time_ns)|\bimport monotonic|\bclock_gettime"
)
READ_THE_SYSTEM_CLOCK = {
    "ext/regatta/clock.pxd",
    "clients/python/regatta_client/clock.py",
    # These set the kernel's timers, or wait for sockets in C.
    "regatta/net/loop.py",
    "regatta/net/_alarm.pyi",
    "ext/regatta_client/_link.pyx",
    # These measure how long work takes.
    "ext/regatta/measure/_histogram.pxd",
    "regatta/measure/lateness.py",
    "regatta/command/client/load_generator.py",
    # A backup's manifest has the time of day.
    "clients/python/regatta_client/backup_files.py",
}
UNFINISHED = re.compile(r"\b(?:TODO|FIXME|XXX)\b|/(?:work|root|home)/\w|\.\./shared")

TEXT_SUFFIXES = {".py", ".pyx", ".pxd", ".pyi", ".md", ".toml", ".txt", ".proto", ".yaml", ""}
SKIPPED = {"third_party", "build", "dist", "hack", "__pycache__"}


def files_of_the_project() -> list[Path]:
    """Return every text file that people write, relative to the root."""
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


def layer_of(path: Path) -> str | None:
    """Return the layer of a module, or None for the package itself."""
    inner = path.with_suffix("").parts
    inner = inner[inner.index("regatta") + 1 :]
    return None if inner[0] == "__init__" else inner[0]


def imports_of(text: str) -> list[str]:
    """Return the dotted names below regatta that *text* imports."""
    return ["".join(match) for match in IMPORT.findall(text)]


def is_allowed(layer: str, target: str) -> bool:
    """Tell whether a module of *layer* may import *target*."""
    allowed = ALLOWED[layer]
    if target.split(".")[0] in {layer, *USED_BY_ALL_LAYERS} or allowed == EVERYTHING:
        return True
    return any(target == name or target.startswith(f"{name}.") for name in allowed)


def faults_of(rule: Callable[[Path], Iterable[str]], paths: Iterable[Path]) -> list[str]:
    """Return all that *rule* says of files. A test a file would take longer to list than to run."""
    return [f"{path}{fault}" for path in paths for fault in rule(path)]


def test_imports_point_down():
    def wrong_imports(path: Path) -> Iterator[str]:
        layer = layer_of(path)
        targets = imports_of((ROOT / path).read_text())
        if layer is None:
            yield from (f": the package itself imports {target}" for target in targets)
        elif layer not in ALLOWED:
            yield ": give the new layer a place in ALLOWED"
        else:
            yield from (
                f" must not import regatta.{target}"
                for target in targets
                if not is_allowed(layer, target)
            )

    assert faults_of(wrong_imports, MODULES) == []


def test_imports_are_absolute_and_one_name_a_line():
    def lists_of_names(path: Path) -> Iterator[str]:
        for match in SEVERAL_AT_ONCE.finditer((ROOT / path).read_text()):
            yield f": {match[0].strip()}"

    assert faults_of(lists_of_names, MODULES) == []


def test_the_table_of_layers_has_no_way_up():
    for layer, allowed in ALLOWED.items():
        for target in allowed - EVERYTHING:
            assert LAYERS.index(target.split(".")[0]) < LAYERS.index(layer), (layer, target)


def test_what_commands_share_points_down_too():
    def wrong_imports(path: Path) -> Iterator[str]:
        package = path.parent.name
        above = SHARED_BY_COMMANDS[: SHARED_BY_COMMANDS.index(package) + 1]
        for target in imports_of((ROOT / path).read_text()):
            layer, _, rest = target.partition(".")
            if layer == "command" and rest and rest.split(".")[0] not in {*above, *USED_BY_ALL}:
                yield f" must not import regatta.{target}"

    shared = [path for path in PYTHON if path.parts[:2] == ("regatta", "command")]
    shared = [path for path in shared if path.parent.name != "command"]
    assert {path.parent.name for path in shared} == set(SHARED_BY_COMMANDS)
    assert faults_of(wrong_imports, shared) == []


def test_imports_of_every_form_are_seen():
    text = (
        "from regatta import limits\n"
        "    from regatta.http2 import Call\n"
        "from regatta.raft._storage cimport Storage\n"
        "cimport regatta.wire._reader\n"
        "import regatta.errors as errors\n"
        "from regattas import other\n"
        "from google import regatta\n"
    )
    seen = ["limits", "http2", "raft._storage", "wire._reader", "errors"]
    assert imports_of(text) == seen
    for bad in ("from regatta import a, b", "from regatta import (\n", "from . import a"):
        assert SEVERAL_AT_ONCE.search(bad)
    assert not SEVERAL_AT_ONCE.search("from regatta.errors import A, B")


def test_an_import_that_reaches_up_is_refused():
    assert not is_allowed("http2", "api.router")
    assert not is_allowed("store", "raft._core")
    assert is_allowed("store", "raft._storage")
    assert is_allowed("api", "engine")


def test_nothing_imports_a_test_file_and_the_kit_imports_no_tests() -> None:
    def wrong_imports(path: Path) -> Iterator[str]:
        for line in re.findall(r"^\s*(?:from|import) .*", (ROOT / path).read_text(), re.MULTILINE):
            if re.search(r"\btests\b" if path.parts[0] == "testing" else r"\btest_\w", line):
                yield f": {line.strip()}"

    assert faults_of(wrong_imports, CODE) == []


def test_files_are_short_enough_to_read():
    def excess(path: Path) -> Iterator[str]:
        line_count = len((ROOT / path).read_text().splitlines())
        if line_count > lines_max:
            yield f" has {line_count} lines: split it"

    assert faults_of(excess, CODE) == []


def test_nothing_is_left_unfinished_or_tied_to_one_machine():
    def left(path: Path) -> Iterator[str]:
        text = (ROOT / path).read_bytes().decode(errors="replace")
        for number, line in enumerate(text.splitlines(), start=1):
            if match := UNFINISHED.search(line):
                yield f":{number}: {match[0]}"

    assert faults_of(left, (path for path in WRITTEN if path.name != "test_source.py")) == []


def test_little_goes_by_the_time_of_day() -> None:
    found = {str(path) for path in MODULES if TIME_OF_DAY.search((ROOT / path).read_text())}
    assert found == GO_BY_IT


def test_timeouts_use_the_injectable_clock() -> None:
    sources = [*MODULES, *CLIENT]
    found = {str(path) for path in sources if SYSTEM_CLOCK.search((ROOT / path).read_text())}
    assert found == READ_THE_SYSTEM_CLOCK


Definition = ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef


# What a class of ours takes over from these is described there.
INHERITED = {
    name
    for base in (asyncio.BufferedProtocol, asyncio.Protocol, logging.LoggerAdapter, logging.Handler)
    for name in dir(base)
}


def is_overload(node: Definition) -> bool:
    """Tell whether a definition only gives types; the one behind it has the docstring."""
    return any(isinstance(one, ast.Name) and one.id == "overload" for one in node.decorator_list)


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

    assert faults_of(undescribed, [*PYTHON, *(one for one in CLIENT if one.suffix == ".py")]) == []


# A definition of Cython that Python can see, up to the end of its signature. What only Cython
# sees is described by comments in the .pxd.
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
                yield f":{line}: {match[1]} has no docstring, nor has its stub"

    assert faults_of(undescribed, CYTHON) == []


def described_in_stub(path: Path) -> set[str]:
    """Return the names that have a docstring in the stub of a compiled module."""
    package = ROOT / "clients/python" if path in CLIENT else ROOT
    stub = package / Path(*path.parts[1:]).with_suffix(".pyi")
    if not stub.exists():
        return set()
    definitions = public_definitions(ast.parse(stub.read_text()).body)
    return {node.name for node in definitions if ast.get_docstring(node)}


def test_cython_definitions_of_every_form_are_seen():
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


def test_the_table_of_packages_is_that_of_the_rules() -> None:
    text = (ROOT / "docs/architecture.md").read_text()
    rows = re.findall(r"^\| `(\w+)` \| [^|]+ \| ([^|]*)\|$", text, re.MULTILINE)
    shown = {name: set(re.findall(r"`(\w+)`", imports)) for name, imports in rows}
    # Dotted names allow a part of a package.
    rules = {
        name: {allowed.partition(".")[0] for allowed in names} - EVERYTHING
        for name, names in ALLOWED.items()
        if not name.startswith("_")
    }
    assert list(shown) == list(rules)
    assert shown == rules


def test_the_table_of_what_commands_share_is_that_of_the_rules() -> None:
    text = (ROOT / "docs/architecture.md").read_text()
    assert re.findall(r"^\| `command/(\w+)` \|", text, re.MULTILINE) == SHARED_BY_COMMANDS
