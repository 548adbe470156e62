"""Chooses how much the C compiler optimizes each module of a release build.

Compile time doubles from the lowest level to -O2, and most modules spend their time in LMDB or in
Python. So a module gets more only if a profile shows it. After a change, compare the reads and the
Puts with `python -m bench.load.checkouts`.
"""

# These make many short calls into their C libraries. Link-time inlining saves 15 % per read.
INLINED = ("base.http2._streams", "storage._env")
ZSTD = "storage._zstd"
# C code through which every read or Put passes. -O3 would not speed it up.
REQUEST_PATH = (
    *(f"base.http2._{name}" for name in (
        "frame_checks", "grpc", "handler", "memory", "request_checks", "stream", "work_limit",
    )),
    *(f"base.wire._{name}" for name in (
        "checksum", "command", "flat_json", "key_values", "snappy",
    )),
    *("base.http1._framing", "base.http1._parser", "cluster.replica._leaders"),
    *("storage._batch_reader", "storage._lookup", "tables.kv._node_handler", "tables.kv._read"),
    *("tables.kv._request", "tables.kv._write_request"),
)  # fmt: skip
# The rest of these requests, also of REST and etcd's API. They get all of -O1.
FREQUENTLY_RUN = (
    *("base.http1._session", "base.wire._json", "etcd._handler", "etcd._reads"),
    *(f"cluster.replica.{name}" for name in ("_pending", "driver", "ready", "replica")),
    *("raft._core", "raft._leader", "raft._log", "raft._message", "raft._stable"),
    *("server.api._native_rest", "server.api._rest_responses", "server.api._rest_urls"),
    *("server.net._protocol", "server.net._tls_transport", "storage._lanes", "storage._pairs"),
    *("storage._recorder", "storage._state_machine", "tables.kv._write"),
)
# These run now and then, or spend all their time in LMDB, and get hardly any optimization.
RARELY_RUN = (
    *("base.http2._error_responses", "base.wire._format6", "server.net._sweep"),
    *(f"storage._{name}" for name in (
        "catalogue_commands", "check", "client_writes", "comparisons", "compression_reads",
        "copy_gaps", "expiry_reader", "hidden", "history_reads", "logical_sizes",
        "meta_commands", "migration", "recovery", "restoring", "snapshot_transfer", "swaps",
        "table_owners", "training", "transfer_items", "undo_costs",
    )),
)  # fmt: skip
# These spend most of their time in calls of Python, and get as little.
OBJECT_CODE = ("_cyutility", "cluster.peer.", "kafka.decoding.", "raft.")
# The slowest passes of GCC's -O1, which gain little in generated code.
SLOW_PASSES = ("thread-jumps", "tree-bit-ccp", "tree-dominator-opts", "tree-pta")


def link_options(module: str, *, is_gcc: bool) -> list[str]:
    """Return a module's options for both the compiler and the linker."""
    if module.partition(".")[2] not in INLINED:
        return []
    # Clang would need its own linker. The warning comes from Cython's memory views.
    return ["-O3", "-flto=auto", "-Wno-stringop-overflow"] if is_gcc else ["-O3"]


def compile_options(module: str, *, is_gcc: bool) -> list[str]:
    """Return the options that follow -O2 for a module."""
    name = module.partition(".")[2]
    if name in INLINED:
        return link_options(module, is_gcc=is_gcc)
    if name == ZSTD:
        return ["-fno-tree-vectorize"]  # it has its own vector code
    if name in REQUEST_PATH:
        return []
    if name in FREQUENTLY_RUN:
        return ["-O1"]
    if name in RARELY_RUN or name.startswith(OBJECT_CODE):
        return ["-Og"]
    return ["-O1", *(f"-fno-{slow_pass}" for slow_pass in SLOW_PASSES if is_gcc)]
