"""The client package: generated modules, the README, public names and dependencies."""

import ast
import inspect
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import regatta
import regatta_client
from regatta.pb import regatta_pb2 as messages_of_the_node
from regatta_client.pb import regatta_pb2 as messages
from testing.daemon import Daemon
from tests.integration.python_client.readme import CLIENT, EXAMPLES, FILES, README, ROOT

ONE_WAY = True
PACKAGE = CLIENT / "regatta_client"

FOR_THE_CLIENT_ITSELF = {"Mirror.wait_for_write: wait_for_write"}
OLD_NAMES = {"Watcher": "BackupListener"}


def run(*command: str | Path, where: Path = ROOT) -> str:
    """Run a command, and return its output."""
    done = subprocess.run(command, cwd=where, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert not done.stderr
    return done.stdout


@pytest.mark.long
def test_generated_modules_are_up_to_date(tmp_path: Path) -> None:
    run(sys.executable, CLIENT / "make_blocking.py", tmp_path)
    for directory in (tmp_path, tmp_path / "blocking"):
        committed = PACKAGE / directory.relative_to(tmp_path)
        for made in directory.glob("*.py"):
            text = (committed / made.name).read_text()
            assert made.read_text() == text, "run `make python-client`"
    assert {path.name for path in (PACKAGE / "blocking").glob("*.py")} == {
        path.name for path in (tmp_path / "blocking").iterdir()
    }


@pytest.mark.long
def test_readme_examples_print_documented_output(node: Daemon, tmp_path: Path) -> None:
    (tmp_path / "hack").mkdir()
    shutil.copy(node.certificate.certificate_path, tmp_path / "hack/server.crt")
    assert len(EXAMPLES) + len(FILES) == README.count("```python")
    for code, output in EXAMPLES:
        (tmp_path / "example.py").write_text(code.replace(":8443", f":{node.port}"))
        assert run(sys.executable, "example.py", where=tmp_path) == output


def test_every_public_name_is_visible_to_type_checkers() -> None:
    tree = ast.parse(Path(regatta_client.__file__).read_text())
    shown = {
        alias.name: node.module.removeprefix("regatta_client.")
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
        if alias.asname == alias.name
    }
    assert shown == regatta_client._PLACES
    for name in regatta_client._PLACES:
        assert getattr(regatta_client, name).__name__ == OLD_NAMES.get(name, name)


def test_readme_documents_every_public_method_and_option() -> None:
    named = set(re.findall(r"\w+", " ".join(re.findall(r"```.*?```|`[^`]+`", README, re.DOTALL))))
    db = regatta_client.Client()
    names = "Client", "Table", "Batch", "Watch", "Mirror", "Lock", "Election", "Session"
    kinds = [getattr(regatta_client, name) for name in names]
    missing = set()
    for kind in (*kinds, type(db.tables), type(db.membership)):
        for name, member in inspect.getmembers(kind):
            if name.startswith("_") and name != "__init__":
                continue
            parameters = inspect.signature(member).parameters if inspect.isfunction(member) else {}
            options = [
                parameter.name
                for parameter in parameters.values()
                if parameter.kind is parameter.KEYWORD_ONLY
            ]
            words = {name, *options} - {"__init__"}
            missing |= {f"{kind.__name__}.{name}: {word}" for word in words - named}
    assert missing == FOR_THE_CLIENT_ITSELF


@pytest.mark.long
def test_client_needs_no_server_package_and_imports_lazily() -> None:
    modules = [
        ".".join(path.relative_to(CLIENT).with_suffix("").parts)
        for path in (CLIENT / "regatta_client").rglob("*.py")
    ]
    program = (
        "import sys; sys.modules['regatta'] = None; import importlib, regatta_client\n"
        "assert not {'grpc', 'google.protobuf', 'asyncio'} & sys.modules.keys()\n"
        f"for name in {modules}: importlib.import_module(name)\n"
        "assert regatta_client.compiled.is_used"
    )
    run(sys.executable, "-c", program)


def test_client_and_server_protobuf_modules_coexist() -> None:
    ours, theirs = messages.PutRequest(key=b"key"), messages_of_the_node.PutRequest(key=b"key")
    assert ours.SerializeToString() == theirs.SerializeToString()
    assert ours == theirs


def test_client_and_server_have_same_version() -> None:
    assert regatta_client.__version__ == regatta.__version__
