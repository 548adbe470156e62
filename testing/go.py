"""Go programs that tests use. Each is downloaded and built once, into build/bin."""

import os
import subprocess
from pathlib import Path

from testing.compiled import BUILD_S_MAX, locked
from testing.program import ProgramError
from testing.toolchains import missing_tools

BIN = Path(__file__).parents[1] / "build/bin"
PACKAGES = {
    "grpcurl": "github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4",
    "protoc-gen-go": "google.golang.org/protobuf/cmd/protoc-gen-go@v1.36.12",
    "protoc-gen-go-grpc": "google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.6.2",
}


def go_program(name: str) -> Path:
    """Return the path of a program. Raises ProgramError if it cannot be built."""
    with locked(BIN):
        if not (BIN / name).exists():
            run_go("install", PACKAGES[name], GOBIN=str(BIN))
    return BIN / name


def run_go(*arguments: str, directory: Path | None = None, **environment: str) -> None:
    """Run a `go` command. Raises ProgramError with its output if it fails."""
    if missing := missing_tools("go"):
        raise ProgramError(f"needs {missing}")
    done = subprocess.run(
        ["go", *arguments],
        cwd=directory,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        timeout=BUILD_S_MAX,
    )
    if done.returncode != 0:
        raise ProgramError(f"go {' '.join(arguments)} failed:\n{done.stdout}{done.stderr}")
