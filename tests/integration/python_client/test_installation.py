"""pip builds the compiled client where it can, and otherwise the pure one, with the reason."""

import csv
import os
import pty
import shutil
import subprocess
import sys
import tarfile
import venv
from base64 import urlsafe_b64decode
from hashlib import sha256
from pathlib import Path
from zipfile import ZipFile

import pytest

from testing.daemon import Daemon

ONE_WAY = True
ROOT = Path(__file__).parents[3]
VARIABLE = "REGATTA_CLIENT_BUILD"
CALLS = """
import sys
from regatta_client import Client, compiled
with Client(sys.argv[1], ca=sys.argv[2]) as db:
    db.table("installed").put("key", "value")
    print(db.table("installed")["key"], compiled.is_used, "grpc" in sys.modules)
"""
USES_COMPILED_MODULES = "b'value' True False\n"

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


@pytest.fixture
def client(tmp_path: Path) -> Path:
    """The directory clients/python in a copy of the sources that was never built."""
    clone = tmp_path / "a clone"
    built = shutil.ignore_patterns("*.so", "*.c", "__pycache__")
    for folder in ("tools", "clients/python", "ext"):
        shutil.copytree(ROOT / folder, clone / folder, ignore=built)
    return clone / "clients/python"


def run(*command: str | Path, cwd: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run a command without a terminal, and without this checkout's settings."""
    unset = ("PYTHONPATH", "PYTHONDONTWRITEBYTECODE", VARIABLE)
    inherited = {name: value for name, value in os.environ.items() if name not in unset}
    return subprocess.run(
        command,
        cwd=cwd,
        env=inherited | variables,
        capture_output=True,
        text=True,
        start_new_session=True,
        check=False,
    )


def output_of(*command: str | Path, cwd: Path, **variables: str) -> str:
    done = run(*command, cwd=cwd, **variables)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def hook(call: str, setup: str = "") -> list[str]:
    """Return a command that calls the build backend as an installer does, and prints the result."""
    return [sys.executable, "-c", f"{setup}\nfrom build_backend import hooks\nprint(hooks.{call})"]


def pip(environment: Path, *arguments: str | Path, **variables: str) -> Path:
    """Run pip for an environment, which is created if necessary, and return its Python."""
    if not environment.exists():
        venv.create(environment)
    command = [sys.executable, "-m", "pip", "--python", environment, *arguments]
    output_of(*command, cwd=environment, **variables)
    return environment / "bin/python"


def call(python: Path, node: Daemon) -> str:
    address, ca = f"https://localhost:{node.port}", node.certificate.certificate_path
    return output_of(python, "-c", CALLS, address, ca, cwd=python.parent)


def files_of(wheel: Path) -> list[str]:
    """Return the names of a wheel's files, after checking them against its RECORD and its tag."""
    with ZipFile(wheel) as archive:
        files = {name: archive.read(name) for name in archive.namelist()}
    package, version, tag = wheel.stem.split("-", 2)
    info = f"{package}-{version}.dist-info"
    rows = csv.reader(files.pop(f"{info}/RECORD").decode().splitlines())
    recorded = {
        name: (urlsafe_b64decode(digest.removeprefix("sha256=") + "="), int(size))
        for name, digest, size in rows
        if digest
    }
    assert recorded == {name: (sha256(data).digest(), len(data)) for name, data in files.items()}
    is_pure = "true" if tag == "py3-none-any" else "false"
    assert f"Root-Is-Purelib: {is_pure}\nTag: {tag}\n" in files[f"{info}/WHEEL"].decode()
    return list(files)


def test_git_url_installs_compiled_client(client: Path, tmp_path: Path, node: Daemon) -> None:
    clone = client.parents[1]
    (client / "regatta_client/_link.cpython-39-x86_64-linux-gnu.so").write_text("stale")
    identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
    for words in (["init"], ["add", "--force", "."], [*identity, "commit", "--message=Test"]):
        output_of("git", *words, cwd=clone)
    url = f"git+{clone.as_uri()}#subdirectory=clients/python"
    pip(tmp_path / "venv", "wheel", "--no-deps", f"--wheel-dir={tmp_path}", url)
    (wheel,) = tmp_path.glob("*.whl")
    names = files_of(wheel)
    modules = [Path(name).name.partition(".")[0] for name in names if name.endswith(".so")]
    assert modules == sorted(path.stem for path in ROOT.glob("ext/regatta_client/*.pyx"))
    assert any(name.endswith("/licenses/nghttp2/COPYING") for name in names)
    assert call(pip(tmp_path / "venv", "install", wheel), node) == USES_COMPILED_MODULES


def test_sdist_compiles_in_editable_install(client: Path, tmp_path: Path, node: Daemon) -> None:
    (client / "regatta_client/_stale.so").write_text("stale")
    before = set(client.parents[1].rglob("*"))
    name = output_of(*hook(f"build_sdist({str(tmp_path)!r})"), cwd=client).strip()
    assert set(client.parents[1].rglob("*")) == before
    with tarfile.open(tmp_path / name) as archive:
        assert not any(name.endswith((".so", ".pyc")) for name in archive.getnames())
    output_of("tar", "xf", name, cwd=tmp_path)
    unpacked = tmp_path / name.removesuffix(".tar.gz")
    before = set(unpacked.rglob("*"))
    compiler = str(ROOT / ".ci/cc-unoptimized")
    python = pip(tmp_path / "venv", "install", "--editable", unpacked, CC=compiler)
    assert set(unpacked.rglob("*")) == before
    assert call(python, node) == USES_COMPILED_MODULES
    program = "import regatta_client; print(regatta_client.__file__)"
    assert output_of(python, "-c", program, cwd=tmp_path).startswith(str(unpacked))


@pytest.mark.parametrize("flags", [[], ["--editable"]], ids=["copied", "editable"])
def test_index_with_only_flit_core_installs_pure_client(
    client: Path, tmp_path: Path, flags: list[str]
) -> None:
    environment, index = tmp_path / "venv", tmp_path / "index"
    pip(environment, "download", f"--dest={index}", "flit-core")
    offline = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(index)}
    python = pip(environment, "install", "--no-deps", *flags, client, **offline)
    reason = output_of(python, "-m", "regatta_client.not_compiled", cwd=tmp_path)
    assert "pip could not download cython==" in reason


def obstruct(obstacle: str, client: Path) -> tuple[str, dict[str, str]]:
    """Prevent compiling. Return code to run before the backend, and environment variables."""
    match obstacle:
        case "no compiler":
            return "", {"PATH": str(client), "CC": ""}
        case "wrong CC":
            return "", {"CC": "no-such-compiler -O1"}
        case "no headers":
            return "", {"CFLAGS": "-nostdinc"}
        case "other system":
            return "import platform; platform.system = lambda: 'Darwin'", {}
        case "other interpreter":
            return "import platform; platform.python_implementation = lambda: 'PyPy'", {}
        case "no index":
            return "", {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(client / "regatta_client")}
        case "folder alone":
            shutil.rmtree(client.parents[1] / "tools")
        case "compile error" | "no output":
            (client / "c_sources/nghttp2").mkdir(parents=True)
            (client / "c_sources/nghttp2/macros.h").touch()
            (client / "c_sources/_link.c").write_text("#error unsupported here\n")
    return "", {"CC": "true"} if obstacle == "no output" else {}


@pytest.mark.parametrize(
    ("obstacle", "reason"),
    [
        ("no compiler", "no C compiler was found"),
        ("wrong CC", "no C compiler was found (no-such-compiler)"),
        ("no headers", "cannot compile Python.h"),
        ("other system", "need Linux"),
        ("other interpreter", "CPython"),
        ("no index", "pip could not download ngh2=="),
        ("folder alone", "complete clone"),
        ("compile error", "unsupported here"),
        ("no output", "produced no output"),
    ],
)
def test_failed_compilation_falls_back_to_pure_client_unless_compiled_is_required(
    client: Path, tmp_path: Path, obstacle: str, reason: str
) -> None:
    setup, variables = obstruct(obstacle, client)
    (client / "regatta_client/_link.cpython-311-x86_64-linux-gnu.so").write_text("stale")
    before = set(client.parents[1].rglob("*"))
    command = hook(f"build_wheel({str(tmp_path)!r})", setup)
    refused = run(*command, cwd=client, **variables, **{VARIABLE: "compiled"})
    assert (refused.returncode, list(tmp_path.glob("*.whl"))) == (1, [])
    assert reason in refused.stderr
    done = run(*command, cwd=client, **variables)
    assert reason in done.stderr
    assert done.stdout.endswith("-py3-none-any.whl\n")
    wheel = tmp_path / done.stdout.strip()
    assert not any(name.endswith(".so") for name in files_of(wheel))
    command = [sys.executable, "-m", "regatta_client.not_compiled"]
    assert reason in output_of(*command, cwd=tmp_path, PYTHONPATH=str(wheel))
    assert set(client.parents[1].rglob("*")) == before


def test_pip_is_build_requirement_only_if_missing_and_needed(client: Path) -> None:
    without_pip = (
        "from build_backend import compiler\n"
        "compiler.find_spec, compiler.bundled_pip = lambda name: None, list"
    )
    command = hook("get_requires_for_build_wheel()", without_pip)
    assert output_of(*command, cwd=client) == "['pip']\n"
    assert output_of(*command, cwd=client, CC="no-such-compiler") == "[]\n"
    assert output_of(*command, cwd=client, **{VARIABLE: "pure"}) == "[]\n"


def test_build_mode_pure_is_accepted_and_unknown_mode_is_rejected(
    client: Path, tmp_path: Path
) -> None:
    command = hook(f"build_wheel({str(tmp_path)!r})")
    done = run(*command, cwd=client, **{VARIABLE: "pure"})
    assert done.stdout.endswith("-py3-none-any.whl\n")
    assert not done.stderr
    done = run(*command, cwd=client, **{VARIABLE: "fast"})
    assert done.returncode == 1
    assert f"{VARIABLE} must be one of auto, compiled, pure" in done.stderr


def test_warning_reaches_terminal_although_installer_captures_output(
    client: Path, tmp_path: Path
) -> None:
    controller, terminal = pty.openpty()
    # The first terminal that a session leader opens becomes its controlling terminal.
    setup = f"import os; os.open({os.ttyname(terminal)!r}, os.O_RDWR)"
    with open(controller, "rb", buffering=0) as screen, open(terminal):
        output_of(*hook(f"build_wheel({str(tmp_path)!r})", setup), cwd=client, CC="missing-cc")
        assert any(b"no C compiler was found (missing-cc)" in line for line in screen)
