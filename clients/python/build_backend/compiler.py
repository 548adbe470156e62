"""Compiles the client's extension modules in a temporary directory."""

from __future__ import annotations

import os
import platform
import shlex
import shutil
import subprocess
import sys
import sysconfig
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec
from pathlib import Path

CLIENT = Path(__file__).resolve().parents[1]
BUNDLED = CLIENT / "c_sources"  # only in a source archive
REPOSITORY = CLIENT.parent.parent
GENERATOR = REPOSITORY / "tools/client_sources.py"
USES_NGHTTP2 = "_calls"
FLAGS = ["-fPIC", "-g0", "-fwrapv", "-fvisibility=hidden", "-DNDEBUG"]
PYTHON_HEADERS = [f"-I{sysconfig.get_path(name)}" for name in ("include", "platinclude")]
JOBS_MAX = 4  # a container may see many cores but have little memory
OUTPUT_LINES_MAX = 15  # lines of a failed command's output to quote in the error


class CannotCompile(Exception):
    """The compiled modules cannot be built. The message says why, and what to do."""


def find_compiler() -> list[str]:
    """Return the command of a C compiler that can build the modules for this Python."""
    is_supported = (
        (platform.system(), platform.python_implementation()) == ("Linux", "CPython")
        and sys.maxsize > 2**32
        and not sysconfig.get_config_var("Py_GIL_DISABLED")
    )
    if not is_supported:
        raise CannotCompile("the compiled modules need Linux and a 64-bit CPython with the GIL.")
    # Python may have been built with a compiler that this machine lacks.
    usual = [shlex.split(sysconfig.get_config_var("CC") or "cc"), ["cc"], ["gcc"], ["clang"]]
    chosen = shlex.split(os.environ.get("CC", ""))
    candidates = [chosen] if chosen else usual
    command = next((words for words in candidates if shutil.which(words[0])), None)
    remedy = "On Debian and Ubuntu: apt-get install gcc libc6-dev python{}.{}-dev"
    remedy = remedy.format(*sys.version_info)
    if command is None:
        raise CannotCompile(f"no C compiler was found ({candidates[0][0]}). {remedy}")
    probe = [*PYTHON_HEADERS, "-include", "Python.h", "-fsyntax-only", "-xc", os.devnull]
    run([*command, *user_flags(), *probe], f"{command[0]} cannot compile Python.h. {remedy}")
    return command


def user_flags() -> list[str]:
    """Return the compiler flags from the environment."""
    return [word for name in ("CPPFLAGS", "CFLAGS") for word in shlex.split(os.getenv(name, ""))]


def requirements() -> list[str]:
    """Return the packages that the installer must provide for `c_sources`."""
    is_generated = not BUNDLED.exists() and GENERATOR.exists()
    return ["pip"] if is_generated and not (find_spec("pip") or bundled_pip()) else []


def bundled_pip() -> list[Path]:
    """Return the wheel of pip that comes with Python, if any: isolated builds have no pip."""
    default = Path(sysconfig.get_path("stdlib"), "ensurepip/_bundled")
    folders = filter(None, [sysconfig.get_config_var("WHEEL_PKG_DIR"), default])
    return [wheel for folder in folders for wheel in Path(folder).glob("pip-*.whl")][:1]


def c_sources(temporary: Path) -> Path:
    """Return a directory with a C file for each module, and with libnghttp2 in `nghttp2`."""
    if BUNDLED.exists():
        return BUNDLED
    if not GENERATOR.exists():
        raise CannotCompile(
            "the sources of the compiled modules are missing. "
            "Install clients/python from a complete clone of Regatta, or from its git URL."
        )
    folder = temporary / BUNDLED.name
    paths = [REPOSITORY, os.getenv("PYTHONPATH"), *([] if find_spec("pip") else bundled_pip())]
    run(
        [sys.executable, "-B", "-m", "tools.client_sources", str(folder)],
        "the C sources could not be generated.",
        PYTHONPATH=os.pathsep.join(str(path) for path in paths if path),
    )
    return folder


def compile_modules(command: list[str], sources: Path, target: Path) -> list[Path]:
    """Compile each C file in *sources* to a module in *target*, and return the modules."""
    nghttp2 = sources / "nghttp2"
    headers = [*PYTHON_HEADERS, f"-I{nghttp2}/lib/includes", "-include", f"{nghttp2}/macros.h"]
    modules, library = sorted(sources.glob("*.c")), sorted(nghttp2.glob("lib/*.c"))

    def build(output: Path, *arguments: str) -> Path:
        run([*command, *arguments, "-o", str(output)], f"{command[0]} cannot build {output.name}.")
        if not output.exists():
            raise CannotCompile(f"{command[0]} produced no output for {output.name}.")
        return output

    def compile_file(source: Path) -> Path:
        # The same optimization levels as in `make build`.
        level = "-O1" if source.stem == USES_NGHTTP2 or source in library else "-O2"
        flags = [*FLAGS, level, *headers, *user_flags()]
        return build(target / f"{source.stem}.o", *flags, "-c", str(source))

    def link(source: Path) -> Path:
        parts = [source, *(library if source.stem == USES_NGHTTP2 else [])]
        objects = [str(target / f"{part.stem}.o") for part in parts]
        flags = ["-shared", *user_flags(), *shlex.split(os.getenv("LDFLAGS", ""))]
        module = target / f"{source.stem}{sysconfig.get_config_var('EXT_SUFFIX')}"
        return build(module, *flags, *objects, "-lm")

    with ThreadPoolExecutor(min(os.cpu_count() or 1, JOBS_MAX)) as pool:
        list(pool.map(compile_file, [*modules, *library]))
    return [link(source) for source in modules]


def run(command: list[str], failure: str, **variables: str) -> None:
    """Run a command. If it fails, raise CannotCompile with *failure* and its last output."""
    try:
        subprocess.run(
            command,
            env={**os.environ, **variables},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            check=True,
        )
    except OSError as error:
        raise CannotCompile(f"{failure}\n  {error}") from error
    except subprocess.CalledProcessError as error:
        lines = error.output.splitlines()[-OUTPUT_LINES_MAX:]
        raise CannotCompile("\n  ".join([failure, *lines])) from error
