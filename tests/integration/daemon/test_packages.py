"""Each way to install Regatta ends in a node that serves, outside of the sources.

`make installs` runs those that compile, too.
"""

import os
import subprocess
import sys
import time
import venv
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest

from testing.daemon import Certificate, Daemon
from testing.waiting import wait_until
from tests.integration.daemon.scrape import fetch

ROOT = Path(__file__).parents[3]
CLIENT = ROOT / "clients/python"
WHEELS = list((ROOT / "dist").glob("regatta_kv-*.whl"))
ARCHIVES = list((ROOT / "dist").glob("regatta_kv-*.tar.gz"))
ONE_FILE = ROOT / "dist/regatta.pyz"
ELSEWHERE = ("env", "--chdir=/", "--unset=PYTHONPATH")
QUICK_COMPILER = ROOT / ".ci/cc-unoptimized"
CALLS = """
import sys
from regatta_client import Client
with Client(sys.argv[1], ca=sys.argv[2]) as db:
    db.table("table").put("key", "value")
    print(db.table("table")["key"], "grpc" in sys.modules)
"""

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(
        not (WHEELS and ONE_FILE.exists()), reason="needs packages: run `make pyz` first"
    ),
]
compiles = [
    pytest.mark.skipif(os.environ.get("REGATTA_INSTALLS") != "all", reason="run `make installs`"),
    pytest.mark.timeout(1800),
]


class Installed(Daemon):
    """A node that runs from a package, where no module of the checkout is found."""

    program: Path

    def command(self) -> list[str]:
        """Return the command line, with the package's command in the place of the module."""
        return self.installed(super().command())

    def ask(self, *words: str) -> str:
        """Run a command that asks this node, and return what it prints."""
        return subprocess.check_output(self.installed(self.asking(*words)), text=True)

    def installed(self, command: list[str]) -> list[str]:
        """Return a command line of the checkout as one of the package."""
        _python, _m, _regatta, *arguments = command
        return [*ELSEWHERE, f"HOME={self.directory}", str(self.program), *arguments]


def pip(environment: Path, *arguments: str | Path, **variables: str) -> None:
    """Run the checkout's pip for another environment: that of Python 3.11 takes far longer."""
    command = [sys.executable, "-m", "pip", "--python", environment, *arguments]
    variables = {**os.environ, **variables, "PIP_DISABLE_PIP_VERSION_CHECK": "1"}
    subprocess.run(command, check=True, cwd=environment, env=variables)


def pip_install(directory: Path, *what: str | Path, **variables: str) -> Path:
    """Install into a new environment, after all that is needed as pinned; return its programs."""
    environment = directory / "venv"
    venv.create(environment)
    pinned = [
        "--only-binary=:all:",
        "--require-hashes",
        "-r",
        ROOT / "tools/requirements/runtime.txt",
    ]
    pip(environment, "install", "-q", "--no-compile", *pinned)
    pip(environment, "install", "-q", *what, **variables)
    return environment / "bin"


def wheel(directory: Path) -> Path:
    """Install the wheel, and return its command."""
    return pip_install(directory, "--no-index", *WHEELS) / "regatta"


def one_file(directory: Path) -> Path:
    """Return the file that is the whole program."""
    return ONE_FILE


def archive(directory: Path) -> Path:
    """Compile the source archive with the newest Cython that it allows, and return the command."""
    return compiled(directory, *ARCHIVES)


def clone(directory: Path) -> Path:
    """Compile what is committed, with C sources that pip fetches, and return the command."""
    # With the checkout's version of Cython, its cache spares the translation to C.
    pinned = f"--build-constraint={ROOT}/tools/requirements/build.in"
    return compiled(directory, pinned, f"git+file://{ROOT}")


def compiled(directory: Path, *what: str | Path) -> Path:
    """Install what has to be compiled, and return its command."""
    # pip would keep the slow build, and install it when asked for the same once more.
    return pip_install(directory, "--no-cache-dir", *what, CC=str(QUICK_COMPILER)) / "regatta"


@pytest.mark.parametrize(
    "install",
    [wheel, one_file, *(pytest.param(way, marks=compiles) for way in (archive, clone))],
)
def test_what_is_installed_serves_with_a_reader_process(
    tmp_path: Path,
    certificate: Certificate,
    install: Callable[[Path], Path],
    record_property: Callable[[str, str], None],
) -> None:
    daemon = Installed(tmp_path, certificate, "--api.workers=1")
    daemon.program = install(tmp_path)
    start_s = time.monotonic()
    with daemon:
        took_s = time.monotonic() - start_s
        record_property("First start of a package", f"{took_s:4.1f} s  {install.__name__}")
        serving = 'regatta_reader_processes{state="serving"} 1.0'
        wait_until(lambda: serving in fetch(daemon, "/metrics").text, "a reader process")
        daemon.ask("put", "table", "key", "value")
        assert daemon.ask("get", "table", "key") == "value"
        assert daemon.stop() == 0


def test_the_client_alone_calls_a_node_and_leaves_nothing_beside_its_sources(
    tmp_path: Path, certificate: Certificate
) -> None:
    before = set(CLIENT.iterdir())
    # tests/integration/python_client/test_installation.py compiles it.
    python = pip_install(tmp_path, CLIENT, REGATTA_CLIENT_BUILD="pure") / "python"
    assert set(CLIENT.iterdir()) == before
    with Daemon(tmp_path, certificate) as node:
        address = f"https://localhost:{node.port}"
        command = [*ELSEWHERE, python, "-c", CALLS, address, certificate.certificate_path]
        assert subprocess.check_output(command, text=True).startswith("b'value'")
        for system, has_grpc in ("any", True), ("manylinux*", False):
            (wheel,) = (ROOT / "dist").glob(f"regatta_client-*-{system}.whl")
            pip(python.parents[1], "install", "-q", "--force-reinstall", "--no-deps", wheel)
            assert subprocess.check_output(command, text=True) == f"b'value' {has_grpc}\n"
        assert any(name.endswith("/nghttp2/COPYING") for name in zipfile.ZipFile(wheel).namelist())


def test_packages_that_share_files_are_told_of(tmp_path: Path, certificate: Certificate) -> None:
    programs = pip_install(
        tmp_path, "--no-index", *WHEELS, *(ROOT / "dist").glob("regatta_client-*-any.whl")
    )
    daemon = Installed(tmp_path, certificate)
    daemon.program = programs / "regatta"
    with daemon:
        assert "run `pip uninstall regatta-client regatta-kv`, then" in daemon.stderr
    pip(programs.parent, "uninstall", "-qy", "regatta-client")
    command = daemon.installed(daemon.asking("get", "table", "key"))
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "`pip install --force-reinstall --no-deps regatta_kv-*.whl` brings it" in done.stderr


def test_the_wheel_names_its_systems_and_brings_licences_and_the_unit() -> None:
    (wheel,) = WHEELS
    assert "-manylinux_2_" in wheel.name
    names = zipfile.ZipFile(wheel).namelist()
    ends = ("/licenses/LICENSE", "/third_party/NOTICE", "/lmdb/LICENSE", "/nghttp2/COPYING")
    for end in (*ends, "/share/regatta/regatta.service"):
        assert any(name.endswith(end) for name in names), end
    assert not any(name.endswith((".c", ".pyx")) for name in names)
