"""The functions that pip and other installers call (PEP 517 and PEP 660).

They build the compiled client if possible, and otherwise the pure one, with a warning.
"""

from __future__ import annotations  # on an old Python, pip must get as far as requires-python

import os
import shutil
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from flit_core import buildapi

from build_backend import compiler, wheels
from build_backend.compiler import CannotCompile

VARIABLE = "REGATTA_CLIENT_BUILD"
MODES = ("auto", "compiled", "pure")
SDIST_FILES = ("pyproject.toml", "README.md", "LICENSE")
SDIST_FOLDERS = ("regatta_client", "build_backend")

prepare_metadata_for_build_wheel = buildapi.prepare_metadata_for_build_wheel
prepare_metadata_for_build_editable = buildapi.prepare_metadata_for_build_editable


def get_requires_for_build_wheel(config_settings: object = None) -> list[str]:
    """Return as few requirements as possible: the installer fails if one is unavailable."""
    with suppress(CannotCompile):
        if mode() != "pure":
            compiler.find_compiler()
            return compiler.requirements()
    return []


get_requires_for_build_editable = get_requires_for_build_wheel


def get_requires_for_build_sdist(config_settings: object = None) -> list[str]:
    """Return the packages needed to generate the C sources."""
    return [] if mode() == "pure" else compiler.requirements()


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None
) -> str:
    """Write a wheel, and return its file name."""
    return build(Path(wheel_directory), wheels.write_compiled, wheels.write_pure)


def build_editable(
    wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None
) -> str:
    """Write a wheel that imports the Python files from the source tree, and return its name."""
    return build(Path(wheel_directory), wheels.write_compiled_editable, wheels.write_pure_editable)


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """Write a source archive with the C sources, which compiles without Cython or a network."""
    target, client = os.path.abspath(sdist_directory), Path.cwd()
    with TemporaryDirectory() as temporary:
        copy = Path(temporary, "client")
        for name in SDIST_FOLDERS:
            shutil.copytree(name, copy / name, ignore=shutil.ignore_patterns("*.so", "__pycache__"))
        for name in SDIST_FILES:
            shutil.copy2(name, copy)
        try:
            check_wanted()
            shutil.copytree(compiler.c_sources(Path(temporary)), copy / compiler.BUNDLED.name)
        except CannotCompile as error:
            report(error)
        os.chdir(copy)
        try:
            return str(buildapi.build_sdist(target))  # type: ignore[no-untyped-call]
        finally:
            os.chdir(client)


def build(
    directory: Path,
    write_compiled: Callable[[Path, list[Path], Path], str],
    write_pure: Callable[[Path, str], str],
) -> str:
    """Write a wheel to *directory* with one of the two functions, and return its file name."""
    with TemporaryDirectory() as temporary:
        try:
            check_wanted()
            command = compiler.find_compiler()
            sources = compiler.c_sources(Path(temporary))
            modules = compiler.compile_modules(command, sources, Path(temporary))
        except CannotCompile as error:
            report(error)
            return write_pure(directory, str(error))
        return write_compiled(directory, modules, sources / "nghttp2/COPYING")


def mode() -> str:
    """Return the build mode that the user selected."""
    value = os.environ.get(VARIABLE) or "auto"
    if value not in MODES:
        sys.exit(f"{VARIABLE} must be one of {', '.join(MODES)}, not {value!r}.")
    return value


def check_wanted() -> None:
    """Raise CannotCompile if the user selected the pure client."""
    if mode() == "pure":
        raise CannotCompile(f"{VARIABLE}=pure was set.")


def report(error: CannotCompile) -> None:
    """Warn that the client is not compiled, or exit if the user requires the compiled client."""
    if mode() == "compiled":
        sys.exit(f"{VARIABLE}=compiled is set, but regatta-client cannot be compiled: {error}")
    if mode() == "auto":
        warning = f"WARNING: {wheels.NOT_COMPILED}: {error}"
        print(warning, file=sys.stderr)
        # Installers hide the output of a successful build unless they are run with -v.
        if not sys.stderr.isatty():
            with suppress(OSError), open(os.open("/dev/tty", os.O_WRONLY), "w") as terminal:
                print(f"\n{warning}", file=terminal)
