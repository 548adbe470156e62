"""Go and Java clients, rebuilt whenever their sources or the .proto files change."""

import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import pytest

from testing import java
from testing.compiled import BUILD_S_MAX, locked
from testing.daemon import Daemon
from testing.go import go_program, run_go
from testing.program import ProgramError
from testing.toolchains import missing_tools

HERE = Path(__file__).parent
ROOT = HERE.parents[2]
MESSAGES = ("regatta/pb/mvcc.proto", "regatta/pb/regatta.proto")
RUN_TIMEOUT_S = 280.0


def go_client() -> list[str]:
    """Return the command that runs the Go client."""
    return [str(made("go", build_go) / "clients")]


def java_client() -> list[str]:
    """Return the command that runs the Java client."""
    return java_program("java", "Clients")


def java_program(project: str, main_class: str) -> list[str]:
    """Return the command that runs a class of the Maven project in the directory *project*."""
    if missing := missing_tools("javac", "mvn"):
        pytest.skip(f"needs {missing}")
    folder = made(project, partial(build_java, project))
    class_path = f"{folder / 'classes'}:{(folder / 'class-path').read_text().strip()}"
    return ["java", *java.QUICK, "-cp", class_path, main_class]


def made(language: str, build: Callable[[Path], None]) -> Path:
    """Build a client if necessary, and return its build directory."""
    sources = [path for path in (HERE / language).rglob("*") if path.is_file()]
    sources += [ROOT / "proto" / name for name in MESSAGES]
    text = b"".join(path.read_bytes() for path in sorted(sources))
    folder = ROOT / "build/clients" / f"{language}-{hashlib.sha256(text).hexdigest()[:16]}"
    with locked(folder):
        if not (folder / "made").exists():
            build(folder)
            (folder / "made").touch()
    return folder


def build_go(folder: Path) -> None:
    """Generate the Go package from the .proto files, and build the client with it."""
    try:
        plugins = [go_program(name) for name in ("protoc-gen-go", "protoc-gen-go-grpc")]
    except ProgramError as error:
        pytest.skip(str(error))
    shutil.copytree(HERE / "go", folder, dirs_exist_ok=True)
    protoc = [sys.executable, "-m", "grpc_tools.protoc", f"-I{ROOT / 'proto'}"]
    options = [f"--plugin={path}" for path in plugins]
    run([*protoc, *options, f"--go_out={folder}", f"--go-grpc_out={folder}", *MESSAGES])
    run_go("build", "-o", "clients", ".", directory=folder)


def build_java(project: str, folder: Path) -> None:
    """Generate the Java classes and build the client with Maven."""
    class_path = f"-Dmdep.outputFile={folder / 'class-path'}"
    goals = ["compile", "dependency:build-classpath"]
    run(["mvn", "-q", "-B", "-f", str(HERE / project), f"-Dbuilt={folder}", class_path, *goals])


def run(command: Sequence[str]) -> None:
    """Run a build command. Raises ProgramError with its output if it fails."""
    done = subprocess.run(
        command,
        env=os.environ | java.MAVEN,
        capture_output=True,
        text=True,
        timeout=BUILD_S_MAX,
    )
    if done.returncode != 0:
        raise ProgramError(f"{command[0]} failed:\n{done.stdout}{done.stderr}")


def call_nodes(client: Sequence[str], nodes: Sequence[Daemon], **settings: object) -> str:
    """Run a client against *nodes*, and return its output. Fail if one of its cases fails.

    *settings* become the environment variables listed in main.go, such as token="secret".
    """
    reported = {
        "addresses": ",".join(f"localhost:{node.port}" for node in nodes),
        "ca": nodes[0].certificate.certificate_path,
        **settings,
    }
    # Make the Go client log connections that a node has closed.
    environment = {"GRPC_GO_LOG_SEVERITY_LEVEL": "error"}
    environment |= {f"REGATTA_{name.upper()}": str(value) for name, value in reported.items()}
    done = subprocess.run(
        client,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        timeout=RUN_TIMEOUT_S,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr
