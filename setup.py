"""Compiles ext/, with LMDB, libnghttp2, llhttp and zstd. Other settings are in pyproject.toml."""

import gc
import multiprocessing
import os
import platform
import shlex
import shutil
import subprocess
import sys
import sysconfig
from copy import copy
from functools import partial
from glob import glob
from hashlib import sha256
from pathlib import Path

from Cython.Build import Cache, cythonize
from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext
from setuptools.modified import newer

from tools import cython_checks, cython_pruning, optimization, options

LMDB, NGHTTP2, LLHTTP = "third_party/lmdb/lib", "third_party/nghttp2/lib", "third_party/llhttp"
ZSTD = "third_party/zstd/lib"
HTTP2_CLIENTS = ("regatta.base.http2._client", "regatta_client._calls")
HTTP2 = ("regatta.base.http2._streams", *HTTP2_CLIENTS)
SYSTEM_NGHTTP2 = os.environ.get("USE_SYSTEM_LIBS") == "1"
HEADERS = [LMDB, ZSTD, f"{LLHTTP}/include", *([] if SYSTEM_NGHTTP2 else [f"{NGHTTP2}/includes"])]
PROFILE = os.environ.get("REGATTA_BUILD", "release")
ANNOTATE = os.environ.get("REGATTA_ANNOTATE") == "1"
# Coverage looks for each C file next to its .pyx file.
C_FOLDER = None if PROFILE == "coverage" else f"build/cython-{'html' if ANNOTATE else PROFILE}"
# GCC 14 rejects these by default, so builds with older compilers must too.
ERRORS = ("incompatible-pointer-types", "int-conversion", "implicit-function-declaration")
COMMON = ["-Wno-unused-but-set-variable", "-Wno-sign-compare"]  # LMDB's comparisons are fine
COMMON += [f"-Werror={name}" for name in ERRORS]
# Make UBSan findings fatal, like those of ASan.
SANITIZE = ["-fsanitize=address,undefined", "-fno-sanitize-recover=undefined"]
TRACE = ["CYTHON_TRACE=1", "CYTHON_TRACE_NOGIL=1", "CYTHON_USE_SYS_MONITORING=0"]
COMPILER = shlex.split(os.environ.get("CC") or sysconfig.get_config_var("CC") or "cc")
IS_GCC = "Free Software Foundation" in subprocess.getoutput(shlex.join([*COMPILER, "--version"]))
# Utility code that Cython would otherwise add to every module with a memory view or a function.
SHARED = "regatta._cyutility"
HEADER = Path("tools/precompiled.h")
# A quarter of the generated code initializes the modules. It runs once, so it is not optimized.
RUN_ONCE = ["-DCYTHON_SMALL_CODE=__attribute__((cold,optimize(0)))"] if IS_GCC else []
# Function names are enough for profiles. Debug information takes up to a third longer to compile.
QUICK = ["-g0", "-pipe", "-DCYTHON_COMPRESS_STRINGS=0", *RUN_ONCE]
# GCC would clear structures with x86's string instructions, which start more slowly than memset.
# Avoiding them, and the indirect jump of each library call, saves 2 % per read.
IS_X86_GCC = IS_GCC and platform.machine() == "x86_64"
TUNED = ["-fno-plt", *(["-mstringop-strategy=libcall"] if IS_X86_GCC else [])]
# tools/optimization.py changes the level of most modules in a release build.
COMPILE, LINK, MACROS = {
    "release": (["-O2", "-fvisibility=hidden", *QUICK, *TUNED, *COMMON], ["-O2", "-g0"], []),
    "coverage": (["-O0", "-g1", *COMMON], [], [tuple(macro.split("=")) for macro in TRACE]),
    "sanitize": (["-O0", "-g1", *COMMON, *SANITIZE], SANITIZE, []),
    "none": ([], [], []),  # package metadata only
}[PROFILE]
CHECKS = {"boundscheck": PROFILE != "release", "linetrace": PROFILE == "coverage"}
# Built-in functions need less code than Cython's own. stubtest reads their embedded signatures.
LESS_CODE = {"binding": False, "embedsignature": True, "embedsignature.format": "clinic",
             "emit_code_comments": ANNOTATE}  # fmt: skip
DIRECTIVES = options.DIRECTIVES | CHECKS | (LESS_CODE if PROFILE == "release" else {})
# A failed sync is fatal, but a commit error does not reveal it, so a wrapper in _env records it.
SYNC = "__extension__({ extern int regatta_fdatasync(int); regatta_fdatasync(fd); })"
LMDB_MACROS = [("MDB_MAXKEYSIZE", "0"), ("MDB_FDATASYNC_WORKS", "1"), ("MDB_FDATASYNC(fd)", SYNC)]
# Omit zstd's slow strategies and its prefetching decoder, which take most of its compile time, and
# hide its symbols. The smaller of its two Huffman tables stays in the cache, and so is faster.
ZSTD_MACROS = [
    ("HUF_FORCE_DECOMPRESS_X1", "1"),
    ("ZSTD_FORCE_DECOMPRESS_SEQUENCES_SHORT", "1"),
    *((f"ZSTD_EXCLUDE_{name}_BLOCK_COMPRESSOR", "1")
      for name in ("GREEDY", "LAZY", "LAZY2", "BTLAZY2", "BTOPT", "BTULTRA")),
    *((f"{name}_VISIBLE", "") for name in ("ZSTDLIB", "ZDICTLIB", "ZSTDERRORLIB")),
]  # fmt: skip

if PROFILE != "none" and not Path(LMDB, "mdb.c").exists():
    sys.exit("The C libraries are missing: download them with `python3 -m tools.sources`, "
             "`make build` or `pip install .`")  # fmt: skip


# Cython's syntax trees have millions of nodes, and collecting them takes a quarter of its run time.
# Instead, each worker process exits after a few modules, by when it uses about 350 MB.
gc.disable()
MODULES_PER_WORKER = 24
cython_checks.reject_unknown_attributes()
if PROFILE == "release":
    cython_pruning.hide_unused_declarations(Path("ext"))
# Cython's worker processes must inherit all this. Python 3.14 would run this file again in each.
multiprocessing.set_start_method("fork", force=True)


def forget_outdated(sources):
    """Delete the C output of .py files if it is older than any .pxd file in ext.

    Cython only checks for a .pxd file next to the .py file. Modules that disagree on the offset of
    an attribute would overwrite each other's memory.
    """
    newest = max(path.stat().st_mtime for path in Path("ext").glob("**/*.pxd"))
    for source in sources:
        made = Path(C_FOLDER or ".", source).with_suffix(".c")
        if made.exists() and made.stat().st_mtime < newest:
            made.unlink()


def cache_folder():
    """Return Cython's cache directory, or False if CYTHON_CACHE_DIR is not set.

    The name includes a hash of all .pxd files, because Cython misses changes to those of .py files.
    """
    folder = os.environ.get("CYTHON_CACHE_DIR")
    types = b"".join(path.read_bytes() for path in sorted(Path("ext").glob("**/*.pxd")))
    Cache.file_hash = hash_anywhere
    return bool(folder) and f"{folder}/{sha256(types).hexdigest()[:16]}"


def hash_anywhere(path):
    """Return a file's hash for Cython's cache, independent of where Cython is installed."""
    name = path.rpartition("site-packages")[2]
    return sha256(f"{name}\0".encode() + Path(path).read_bytes()).hexdigest()


def translated(sources, shared):
    """Cythonize the files in *sources*; *shared* names the shared utility module."""
    patterns = [Extension(name, [source], include_dirs=HEADERS, define_macros=MACROS,
                          extra_compile_args=COMPILE, extra_link_args=LINK)
                for name, source in sources.items()]  # fmt: skip
    translate = partial(cythonize, include_path=["ext"], build_dir=C_FOLDER,
                        force=ANNOTATE, cache=cache_folder(),
                        annotate=ANNOTATE, compiler_directives=DIRECTIVES, nthreads=os.cpu_count(),
                        emit_linenums=PROFILE == "sanitize",
                        shared_utility_qualified_name=shared)  # fmt: skip
    step = MODULES_PER_WORKER * os.cpu_count()
    # This process translates the first module itself, so that the workers inherit Cython's tables.
    batches = [patterns[:1], *(patterns[at : at + step] for at in range(1, len(patterns), step))]
    return [extension for batch in batches for extension in translate(batch)]


def module_name(path):
    return ".".join(path.with_suffix("").parts)


def cython_sources(package):
    """Return the .pyx files of a package in ext, by the names of their modules."""
    paths = sorted(Path("ext", package).glob("**/*.pyx"))
    return {module_name(path.relative_to("ext")): str(path) for path in paths}


def extensions():
    """Return one extension per .pyx file. An extension that binds a C library includes it.

    A .py file that has a .pxd file in ext is also compiled.
    """
    if "--force" in sys.argv and C_FOLDER:  # Cython's own `force` would bypass its cache
        shutil.rmtree(C_FOLDER, ignore_errors=True)
    sources = cython_sources("regatta")
    for contract in Path("ext").glob("regatta/**/*.pxd"):
        typed = contract.relative_to("ext").with_suffix(".py")
        if typed.exists() and typed.stem != "__init__":
            sources[module_name(typed)] = str(typed)
    forget_outdated([source for source in sources.values() if source.endswith(".py")])
    made = translated({**sources, SHARED: "ext/regatta/_cyutility.c"}, SHARED)
    made += translated(cython_sources("regatta_client"), None)  # must work without the server
    for extension in made:
        if extension.name == "regatta.storage._env":
            extension.sources += [f"{LMDB}/mdb.c", f"{LMDB}/midl.c"]
            extension.define_macros += LMDB_MACROS
            extension.undef_macros += ["NDEBUG"]  # keep LMDB's page assertions
        elif extension.name == "regatta.storage._zstd":
            extension.sources += [f"{ZSTD}/zstd.c"]
            extension.define_macros += ZSTD_MACROS
        elif extension.name == "regatta.base.http1._parser":
            extension.sources += sorted(glob(f"{LLHTTP}/src/*.c"))
        elif extension.name in HTTP2 and SYSTEM_NGHTTP2:
            extension.libraries += ["nghttp2"]
        elif extension.name in HTTP2:
            extension.sources += sorted(glob(f"{NGHTTP2}/*.c"))
            extension.define_macros += options.NGHTTP2_MACROS
        if PROFILE == "release":
            optimize(extension)
    return made


def optimize(extension):
    compiling = optimization.compile_options(extension.name, is_gcc=IS_GCC)
    extension.extra_compile_args = [*COMPILE, *compiling]
    extension.extra_link_args = [*LINK, *optimization.link_options(extension.name, is_gcc=IS_GCC)]


def size_of_sources(extension):
    return sum(os.path.getsize(path) for path in extension.sources)


class BuildEach(build_ext):
    """Compiles on all cores, also under pip, with a separate object directory per extension.

    The directories are separate because several extensions compile libnghttp2.
    """

    def finalize_options(self):
        super().finalize_options()
        self.parallel = self.parallel or os.cpu_count()
        # Start the slowest first, so that no core is idle while the last one compiles.
        self.extensions.sort(key=size_of_sources, reverse=True)

    def build_extensions(self):
        if IS_GCC and PROFILE == "release":
            os.makedirs(self.build_temp, exist_ok=True)
            self.share_nghttp2()
            self.precompile_header()
        super().build_extensions()

    def precompile_header(self):
        """Compile Python.h once for each set of options, since GCC 12 would apply the header's."""
        command = [*self.compiler.compiler_so, *(f"-I{path}" for path in self.include_dirs)]
        headers = {}
        for extension in self.extensions:
            if len(extension.sources) > 1:
                continue
            flags = tuple(extension.extra_compile_args)
            if flags not in headers:
                headers[flags] = shutil.copy(HEADER, f"{self.build_temp}/python{len(headers)}.h")
                subprocess.run([*command, *flags, headers[flags]], check=True)
            extension.extra_compile_args = [*flags, "-include", headers[flags]]

    def share_nghttp2(self):
        """Compile libnghttp2 once for both clients. The server's copy is inlined."""
        clients = [extension for extension in self.extensions if extension.name in HTTP2_CLIENTS]
        sources, flags = clients[0].sources[1:], clients[0].extra_compile_args
        objects = self.compiler.object_filenames(sources, output_dir=self.build_temp)
        if self.force or any(map(newer, sources, objects)):
            self.compiler.compile(sources, self.build_temp, options.NGHTTP2_MACROS, HEADERS,
                                  extra_postargs=flags)  # fmt: skip
        for extension in clients:
            extension.sources, extension.extra_objects = extension.sources[:1], objects
            extension.depends = [*extension.depends, *objects]

    def run(self):
        super().run()
        # Delete obsolete modules, which would otherwise still be imported and packaged.
        made = {self.get_ext_filename(extension.name) for extension in self.extensions}
        for root in (".", self.build_lib) if self.inplace else (self.build_lib,):
            for path in Path(root, "regatta").rglob("*.so"):
                if str(path.relative_to(root)) not in made:
                    path.unlink()

    def build_extension(self, ext):
        alone = copy(self)
        alone.build_temp = os.path.join(self.build_temp, ext.name)
        super(BuildEach, alone).build_extension(ext)


setup(ext_modules=[] if PROFILE == "none" else extensions(), cmdclass={"build_ext": BuildEach})
