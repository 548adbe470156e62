"""Compiles the Cython modules of tests and benchmarks, and caches them by source hash."""

import fcntl
import hashlib
import importlib.util
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from glob import glob
from pathlib import Path
from types import ModuleType

from testing.time_limit import time_limit

ROOT = Path(__file__).parents[1]
BENCH = ROOT / "bench"
BUILD_S_MAX = 900.0  # only catches a hung build; a busy machine can be slow
LMDB, NGHTTP2 = "third_party/lmdb/lib", "third_party/nghttp2/lib"
# The options that setup.py uses for the daemon's modules.
COMPILE = ["-O2", "-g0", "-fvisibility=hidden"]
QUICKLY = ["-O0", "-g0"]  # for test modules, whose speed is not measured
DIRECTIVES = {"language_level": 3, "wraparound": False, "boundscheck": False, "cdivision": True}
NGHTTP2_MACROS = [(name, "1") for name in (
    "NGHTTP2_STATICLIB", "HAVE_ARPA_INET_H", "HAVE_NETINET_IN_H", "HAVE_TIME_H",
    "HAVE_CLOCK_GETTIME", "HAVE_DECL_CLOCK_MONOTONIC")]  # fmt: skip


def compiled(
    source: Path, *, nghttp2: bool = False, libraries: tuple[str, ...] = (), optimized: bool = False
) -> ModuleType:
    """Return the module that *source*, a .pyx file, compiles to.

    *nghttp2* compiles that C library in. *libraries* names system libraries to link with.
    Modules outside of bench/ are compiled without optimization, unless *optimized* is set.
    """
    name = source.stem
    folder = ROOT / "build/bench" / _digest(source)
    with locked(folder):
        if not list(folder.glob(f"{name}.*.so")):
            flags = COMPILE if optimized or source.is_relative_to(BENCH) else QUICKLY
            _build(name, source, folder, nghttp2, libraries, flags)
    spec = importlib.util.spec_from_file_location(name, next(folder.glob(f"{name}.*.so")))
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Lock *folder* so that parallel test processes do not build in it at the same time.

    Time spent here does not count against the test's timeout; it has a separate limit.
    """
    folder.mkdir(parents=True, exist_ok=True)
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        with time_limit(BUILD_S_MAX):
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield
    finally:
        os.close(descriptor)


def _digest(source: Path) -> str:
    contracts = [source, *source.parent.glob("*.pxd"), *BENCH.glob("*.pxd")]
    contracts += (ROOT / "ext/regatta").rglob("*.pxd")
    version = f"{sys.version} {[path.read_text() for path in sorted(contracts)]}"
    return f"{source.stem}-{hashlib.sha256(version.encode()).hexdigest()[:16]}"


def _build(
    name: str,
    source: Path,
    folder: Path,
    nghttp2: bool,
    libraries: tuple[str, ...],
    flags: list[str],
) -> None:
    # These imports are slow, and most runs find every module built.
    from Cython.Build import cythonize
    from setuptools import Distribution, Extension
    from setuptools.command.build_ext import build_ext

    extension = Extension(
        name,
        [str(source)],
        include_dirs=[str(ROOT / LMDB), str(ROOT / NGHTTP2 / "includes")],
        libraries=list(libraries),
        extra_compile_args=flags,
    )
    made = cythonize(
        extension,
        include_path=[str(ROOT / "ext"), str(BENCH), str(source.parent)],
        build_dir=str(folder),
        compiler_directives=DIRECTIVES,
        quiet=True,
    )
    if nghttp2:
        made[0].sources += sorted(glob(str(ROOT / NGHTTP2 / "*.c")))
        made[0].define_macros += NGHTTP2_MACROS
    command = build_ext(Distribution({"ext_modules": made}))
    command.build_lib = str(folder)
    command.build_temp = str(folder / "objects")
    command.ensure_finalized()
    command.run()
