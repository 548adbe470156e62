"""mypy and Pyright accept valid uses of the client, and reject mistakes."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from testing.daemon import Daemon
from tests.integration.python_client.readme import CLIENT, EXAMPLES, FILES, ROOT

ONE_WAY = True
pytestmark = pytest.mark.long
VALID, INVALID = (Path(__file__).parent / "typed" / name for name in ("valid.py", "invalid.py"))
Errors = dict[tuple[Path, int], str]  # by file and line


def output_of(module: str, *arguments: str | Path) -> str:
    command = sys.executable, "-m", module, *arguments
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode in (0, 1), done.stdout + done.stderr
    return done.stdout


def mypy_errors(paths: list[Path]) -> Errors:
    lines = output_of("mypy", "--strict", "--output=json", *paths).splitlines()
    return {
        (ROOT / error["file"], error["line"]): error["message"]
        for error in map(json.loads, lines)
        if error["severity"] == "error"
    }


def pyright_errors(paths: list[Path]) -> Errors:
    if shutil.which("node") is None:
        pytest.skip("pyright needs node: apt-get install nodejs")
    flags = "--outputjson", "--pythonpath", sys.executable
    report = json.loads(output_of("pyright", *flags, CLIENT / "regatta_client", *paths))
    return {
        (Path(error["file"]), error["range"]["start"]["line"] + 1): error["message"]
        for error in report["generalDiagnostics"]
        if error["severity"] == "error"
    }


@pytest.mark.parametrize("checker", ["mypy", "pyright"])
def test_checker_rejects_exactly_the_mistakes(checker: str, tmp_path: Path) -> None:
    programs = FILES | {f"example_{number}.py": code for number, (code, _) in enumerate(EXAMPLES)}
    for name, code in programs.items():
        (tmp_path / name).write_text(code)
    paths = [VALID, INVALID, ROOT / "docs/examples/client.py", *tmp_path.glob("*.py")]
    paths += (ROOT / "docs/examples/python").glob("*.py")
    errors = mypy_errors(paths) if checker == "mypy" else pyright_errors(paths)
    lines = enumerate(INVALID.read_text().splitlines(), start=1)
    mistakes = {(INVALID, number) for number, line in lines if line.endswith("  # wrong")}
    assert mistakes
    assert {place: errors[place] for place in errors.keys() - mistakes} == {}
    assert mistakes - errors.keys() == set()


def test_valid_program_runs(node: Daemon, tmp_path: Path) -> None:
    command = sys.executable, VALID, f"localhost:{node.port}", node.certificate.certificate_path
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
