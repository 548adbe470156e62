import gc
import itertools
import os
import shutil
import resource
import signal

cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.errno cimport EDQUOT, EINVAL, EIO, ENOMEM, ENOSPC, errno
from libc.string cimport memcpy
from posix.unistd cimport fdatasync, pread

from regatta.base.measure._histogram cimport Histogram, now_ns
from regatta.base.wire._buffer cimport buffer_free
from regatta.storage._damage cimport Damage
from regatta.storage._free_list cimport count_free_pages, next_free_record
from regatta.storage._holes cimport (
    FALLOC_FL_KEEP_SIZE, allocated_bytes, fallocate, file_size, holes_of, punch_free_pages, release_end,
)
from regatta.storage._lmdb_h cimport *
from regatta.storage._named_file cimport named_file_is_in_place, named_file_note
from regatta.storage._page cimport PageHead
from regatta.storage._page_cache cimport Extent, check_page
from regatta.storage._read_ahead cimport ahead_of_leaf, ahead_of_value
from regatta.storage._seal cimport page_seal

from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import Reason, ResourceExhausted, StartError
from regatta.base.files import open_own, sync_directory
from regatta.base.measure import disk_bounds_s
from regatta.storage.checkpoint import CheckpointFile, missing_checkpoint, note_newest

cdef extern from *:
    uint64_t __sync_fetch_and_add(uint64_t *counter, uint64_t value) nogil
    bint __sync_bool_compare_and_swap(int *cell, int old, int new) nogil

cdef extern from "<fcntl.h>" nogil:
    enum:
        SYNC_FILE_RANGE_WAIT_BEFORE
        SYNC_FILE_RANGE_WRITE
        SYNC_FILE_RANGE_WAIT_AFTER
    int sync_file_range(int fd, int64_t offset, int64_t size, unsigned int flags)

cdef extern from "<sys/statvfs.h>" nogil:
    ctypedef struct statvfs_result "struct statvfs":
        uint64_t f_bavail
        uint64_t f_frsize
    int fstatvfs(int fd, statvfs_result *)

cdef enum:
    # Shared by all processes. Client snapshots have a much lower limit (limits.snapshots_max). The
    # rest is for the node itself: two for checkpoints, one for each process, some for metrics.
    READERS_MAX = 4096
    MAP_BYTES_MIN_SHIFT = 30
    META_BYTES = 152            # bytes used in a meta page
    WRITE_OUT_BYTES = 256 << 10   # per write-out: a journal sync has to wait for one of them
    WRITE_OUTS_MAX = 4096       # per file
    LOCK_FILE_BYTES = 4096 + 64 * READERS_MAX   # a little more than LMDB asks for
    DESCRIPTORS_MAX = 1024      # environments are opened before anything else takes descriptors

cdef extern from * nogil:
    """
    #include "lmdb.h"
    extern int regatta_leaves_drop(MDB_cursor *, MDB_val *, size_t *, size_t *,
                                   void (*)(void *, const MDB_val *, const MDB_val *), void *);
    extern void regatta_tree_abandon(MDB_txn *, MDB_dbi);
    extern int regatta_spares_end(MDB_txn *);
    extern void regatta_spares_begin(MDB_txn *, size_t);
    extern size_t regatta_fresh_bytes(MDB_env *);
    extern int regatta_commit_when(MDB_txn *, int (*)(void *), void *);
    extern void regatta_txn_check(MDB_txn *, void *);
    extern void regatta_cursor_path(MDB_cursor *, MDB_path *);
    """
    int regatta_leaves_drop(MDB_cursor *, MDB_val *, size_t *, size_t *, Visit, void *)
    void regatta_tree_abandon(MDB_txn *, MDB_dbi)
    int regatta_spares_end(MDB_txn *)
    void regatta_spares_begin(MDB_txn *, size_t)
    size_t regatta_fresh_bytes(MDB_env *)
    int regatta_commit_when(MDB_txn *, Ready, void *)
    void regatta_txn_check(MDB_txn *, void *)
    void regatta_cursor_path(MDB_cursor *, MDB_path *)

cdef size_t checkpoint_bytes_max = limits.checkpoint_bytes_max
OPEN_REMEDY = "check that the directory exists and is writable, and that its disk is not full"
READERS_FULL = MDB_READERS_FULL     # the errno of an OSError when all reader slots are taken
CHECKPOINTED = b"checkpointed"      # a key of ``meta``, stored after the first checkpoint
MAP_BYTES = 1 << 40             # address space, not disk

# The histograms of each open environment's syncs, by file descriptor.
cdef PyObject *SYNC_TIMES[DESCRIPTORS_MAX]
cdef object serial_numbers = itertools.count(1)
cdef SyncStats stats            # written by the storage threads, with atomic operations


cdef public int regatta_fdatasync(int fd) noexcept nogil:
    """Sync a file for LMDB, and record a failure, which the result of a commit would hide."""
    cdef int64_t start = now_ns()
    cdef int code = fdatasync(fd)
    cdef int64_t duration = now_ns() - start
    if code != 0:
        __sync_bool_compare_and_swap(&stats.failure, 0, errno)
        return code
    __sync_fetch_and_add(&stats.count, 1)
    __sync_fetch_and_add(&stats.total_ns, <uint64_t>duration)
    if 0 <= fd < DESCRIPTORS_MAX and SYNC_TIMES[fd] != NULL:
        (<Histogram>SYNC_TIMES[fd]).add_ns(duration, 1)
    return 0


cdef public void regatta_seal_page(void *page, size_t size) noexcept nogil:
    """Store a page's checksum. LMDB calls this for each page before writing it."""
    (<PageHead *>page).pad = page_seal(<const uint8_t *>page, size)


cdef public int regatta_page_is_intact(const void *page, size_t size) noexcept nogil:
    return (<const PageHead *>page).pad == page_seal(<const uint8_t *>page, size)


cdef public int regatta_before_page(void *check, const void *page, size_t size) noexcept nogil:
    """Return whether a page is missing from the page cache."""
    return not check_page(<CacheCheck *>check, Extent(<const uint8_t *>page, size))


cdef public int regatta_before_leaf(MDB_cursor *cursor, int is_forward) noexcept nogil:
    cdef MDB_path path
    regatta_cursor_path(cursor, &path)
    return ahead_of_leaf(&path, is_forward != 0)


cdef public int regatta_before_value(MDB_cursor *cursor, size_t page, size_t size) noexcept nogil:
    cdef MDB_path path
    regatta_cursor_path(cursor, &path)
    return ahead_of_value(&path, page, size)


cdef SyncStats sync_stats() noexcept nogil:
    return stats


cdef int sync_file(int descriptor) noexcept nogil:
    return errno if regatta_fdatasync(descriptor) != 0 else 0


cdef void syncs_count(int descriptor, Histogram times) noexcept:
    if 0 <= descriptor < DESCRIPTORS_MAX:
        SYNC_TIMES[descriptor] = <PyObject *>times if times is not None else NULL


def sync_counts():
    """Return (number of syncs, nanoseconds spent in them) for this process's environments."""
    return stats.count, stats.total_ns


@cython.final
cdef class Environment:
    """An LMDB environment with two databases, ``data`` and ``meta``.

    With *checkpointed*, commits are not synced: after a power cut or a crash, the environment is
    restored to the newest checkpoint. Raises StartError if the environment cannot be opened or is
    damaged.
    """

    def __cinit__(self):
        self.env = NULL
        self.descriptor = -1
        self.context.serial = next(serial_numbers)
        self.sync_time = Histogram(disk_bounds_s)

    def __init__(self, path, *, bint checkpointed=False, bint read_only=False, Damage damage=None):
        cdef unsigned int flags = MDB_NOTLS | MDB_NORDAHEAD
        self.path = os.fspath(path)
        self.damage = Damage() if damage is None else damage
        if read_only:
            self._open_read_only(flags)
            return
        self.file_name = os.fsencode(os.path.join(self.path, "data.mdb"))
        self.file.path = self.file_name
        try:
            if checkpointed:
                self.checkpoints = CheckpointFile(self.path)
            self._create_or_restore()
            # Until the first checkpoint, each commit is synced.
            if checkpointed and self.checkpoints.descriptor >= 0:
                flags |= MDB_NOSYNC
            self._reserve_lock_file()
            self._open(flags)
            self._note_file()
            self._count_syncs()
            # This comes first, since accessing a missing page would cause a SIGBUS.
            self._check_length()
            self._open_databases()
            # A killed process's writes may not be on disk yet: sync them before new writes depend
            # on them.
            self._check(mdb_env_sync(self.env, 1))
            sync_directory(self.path)
            if checkpointed:
                self.reserve_ahead_bytes = min(limits.file_reserve_ahead_bytes,
                                               self.disk_bytes()[1] // 32)
                self.holes = holes_of(self.descriptor, self._file_bytes())
                self.take_growth_bytes()
                self._begin_at_checkpoint()
                # The commits of a startup are not retried, and may reuse pages that are holes.
                if self.holes.bytes_max and self.disk_bytes()[0] < self.reserve_ahead_bytes:
                    self._release(self.reserve_ahead_bytes, True)
        except BaseException:
            self.close()
            raise

    def _create_or_restore(self):
        if os.path.exists(self.file_name):
            if self.checkpoints is not None:
                self.checkpoints.restore()
            return
        if self.checkpoints is not None:
            self.checkpoints.remove()
        make_environment(self.path)

    def _begin_at_checkpoint(self):
        """Pin the pages of the checkpoint that the environment was restored to."""
        cdef uint8_t[META_BYTES] meta
        if self.checkpoints.descriptor >= 0:
            self._check(self._pin(&self.pin, meta))
        elif self.read_meta(CHECKPOINTED) is not None:
            raise missing_checkpoint(self.path)
        else:
            self._check(self._reserve_reader(&self.pin))
        self._check(self._reserve_reader(&self.spare_pin))

    cdef int _reserve_reader(self, MDB_txn **txn) noexcept nogil:
        """Reserve a reader slot before clients can take it, without reading yet."""
        cdef int code = mdb_txn_begin(self.env, NULL, MDB_RDONLY, txn)
        if code == 0:
            mdb_txn_reset(txn[0])
        return code

    def _open_read_only(self, unsigned int flags):
        """Open an environment that another process of this node has validated and is writing to."""
        cdef MDB_txn *txn = NULL
        cdef int code
        self._open(flags | MDB_RDONLY)
        try:
            self._check(mdb_txn_begin(self.env, NULL, MDB_RDONLY, &txn))
            code = mdb_dbi_open(txn, b"data", 0, &self.data)
            if code == 0:
                code = mdb_dbi_open(txn, b"meta", 0, &self.meta)
            if code == 0:
                code = self._open_history(txn, 0)
            if code != 0:
                mdb_txn_abort(txn)
                self._check(code)
            self._check(mdb_txn_commit(txn))
            self.context.meta = self.meta
        except BaseException:
            self.close()
            raise

    def checkpoint(self):
        """Make everything committed so far survive a power cut or a crash.

        Call from one thread at a time; others may commit meanwhile. Raises OSError on failure, and
        may be retried unless a sync has failed.
        """
        cdef MDB_txn *pinned = NULL
        cdef uint8_t[META_BYTES] meta
        cdef int code
        cdef int descriptor = self.checkpoints.descriptor
        cdef int64_t step_bytes = self.reserve_ahead_bytes
        raise_unless_done(stats.failure)
        with nogil:
            code = self._pin(&pinned, meta)
            while self.make_space(code, &step_bytes, False):
                code = self._pin(&pinned, meta)
            if code == 0:
                self._write_out()
                code = mdb_env_sync(self.env, 1)
                self._reserve_space()
        try:
            raise_unless_done(code)
            copy = PyBytes_FromStringAndSize(<char *>meta, META_BYTES)
            if descriptor < 0:
                self.checkpoints.make(copy)
            else:
                self.checkpoints.write(copy)
        except BaseException:
            self._keep_spare(pinned)
            raise
        if descriptor < 0:
            self._keep_spare(self.pin)
            self.pin = pinned
            mdb_env_set_flags(self.env, MDB_NOSYNC, 1)
            # From now on, the node rejects to start without the checkpoint file.
            self.write_meta({CHECKPOINTED: b""})
            return
        with nogil:
            code = regatta_fdatasync(descriptor)
        try:
            raise_unless_done(stats.failure if code != 0 else 0)
            note_newest(copy, self.descriptor)
        except OSError:
            # The next start may find either checkpoint: keep the pages of both.
            self.doubtful_pin = pinned
            raise
        self.checkpoints.switch_slot()
        self._keep_spare(self.pin)
        self.pin = pinned

    cdef void _keep_spare(self, MDB_txn *pin) noexcept nogil:
        """Release a pin, but keep its reader slot for the next checkpoint."""
        if pin != NULL:
            mdb_txn_reset(pin)
            self.spare_pin = pin

    cdef int _pin(self, MDB_txn **pinned, uint8_t *meta) noexcept nogil:
        """Open a read transaction, which pins the newest state's pages, and copy its meta page."""
        cdef MDB_txn *writer = NULL
        cdef MDB_stat stat
        cdef int code = self._free_spares()
        if code == MDB_CORRUPTED or code == MDB_PAGE_NOTFOUND:
            code = 0        # the free list is damaged: the spare pages are not added
        if code == 0:       # an open write transaction keeps the meta page from being overwritten
            code = mdb_txn_begin(self.env, NULL, 0, &writer)
        if code != 0:
            return code
        if self.spare_pin == NULL:      # at startup, and after a failed sync
            code = mdb_txn_begin(self.env, NULL, MDB_RDONLY, pinned)
        else:
            code = mdb_txn_renew(self.spare_pin)
            if code == 0:
                pinned[0] = self.spare_pin
                self.spare_pin = NULL
        if code == 0:
            mdb_env_stat(self.env, &stat)
            if pread(self.descriptor, meta, META_BYTES,
                     (mdb_txn_id(pinned[0]) & 1) * stat.ms_psize) != META_BYTES:
                code = EIO
        if code == 0:
            regatta_spares_begin(writer, mdb_txn_id(pinned[0]))
        mdb_txn_abort(writer)
        return code

    cdef size_t fresh_bytes(self) noexcept nogil:
        return regatta_fresh_bytes(self.env) if self.env != NULL else 0

    cdef bint checkpoint_is_due(self) noexcept nogil:
        return self.fresh_bytes() > checkpoint_bytes_max

    cdef int _free_spares(self) noexcept nogil:
        """Add the spare pages, which only this process knows to be free, to the free list."""
        cdef MDB_txn *writer = NULL
        cdef int code = mdb_txn_begin(self.env, NULL, 0, &writer)
        if code != 0:
            return code
        code = regatta_spares_end(writer)
        if code != 0:
            mdb_txn_abort(writer)
            return code
        return mdb_txn_commit(writer)

    def read_checkpoint(self, bytes key not None):
        """Return the bytes stored under *key* in ``meta`` as of the newest checkpoint, or None.

        Only call this from the checkpoint thread.
        """
        cdef MDB_val wanted, value
        wanted.mv_data, wanted.mv_size = <char *>key, len(key)
        if self.checkpoints.descriptor < 0 or mdb_get(self.pin, self.meta, &wanted, &value) != 0:
            return None
        return PyBytes_FromStringAndSize(<char *>value.mv_data, value.mv_size)

    def free_dead_readers(self):
        """Free the slots of readers whose processes have died, and return their number."""
        cdef int dead = 0
        self._check(mdb_reader_check(self.env, &dead))
        return dead

    def __dealloc__(self):
        self.close_file()
        buffer_free(&self.context.plain_writes)

    def _reserve_lock_file(self):
        """Allocate the disk space of the reader table.

        LMDB creates a sparse file and writes to it through a map: on a full disk that is a SIGBUS.
        """
        try:
            with open(os.path.join(self.path, "lock.mdb"), "ab", opener=open_own) as file:
                os.chmod(file.fileno(), 0o600)
                if allocated_bytes(file.fileno()) < LOCK_FILE_BYTES:    # a full XFS would refuse
                    os.posix_fallocate(file.fileno(), 0, LOCK_FILE_BYTES)
        except OSError as error:
            raise StartError(f"cannot open {self.path}: {error.strerror}", OPEN_REMEDY) from None

    cdef void _reserve_space(self) noexcept nogil:
        """Reserve disk space after the end of the file.

        This lets the node replay the journal and write a checkpoint even if other files have filled
        the disk.
        """
        cdef statvfs_result system
        cdef int64_t end = self._file_bytes()
        if (end + self.reserve_ahead_bytes // 2 <= self.reserved_end
                or fstatvfs(self.descriptor, &system) != 0):
            return
        # Leave space for the other environment.
        if (<int64_t>(system.f_bavail * system.f_frsize) >= 4 * self.reserve_ahead_bytes
                and fallocate(self.descriptor, FALLOC_FL_KEEP_SIZE, end,
                              self.reserve_ahead_bytes) == 0):
            self.reserved_end = end + self.reserve_ahead_bytes

    cdef int64_t _file_bytes(self) noexcept nogil:
        """Return the offset at which LMDB's last page ends."""
        cdef MDB_envinfo info
        cdef MDB_stat stat
        mdb_env_info(self.env, &info)
        mdb_env_stat(self.env, &stat)
        return <int64_t>((info.me_last_pgno + 1) * stat.ms_psize)

    cdef bint make_space(self, int code, int64_t *step_bytes, bint is_last_resort) noexcept nogil:
        cdef int64_t wanted_bytes = step_bytes[0]
        if wanted_bytes == 0 or (code != ENOSPC and code != EDQUOT):
            return False
        if not (is_last_resort or self.holes.bytes_max
                or self._backed_bytes() - self.counted_bytes > self.reserve_ahead_bytes):
            return False
        cdef int64_t released_bytes = self._release(wanted_bytes, True)
        step_bytes[0] = 2 * wanted_bytes if released_bytes >= wanted_bytes else 0
        return released_bytes > 0

    def release_free_pages(self, int64_t byte_count):
        """Return about *byte_count* bytes of free pages to the file system; return the amount.

        Writers wait meanwhile. Pages that a reader or the newest checkpoint needs are kept.
        """
        cdef int64_t released_bytes
        with nogil:
            released_bytes = self._release(byte_count, False)
        return released_bytes

    cdef int64_t _release(self, int64_t byte_count, bint includes_end) noexcept nogil:
        """Release free pages; with *includes_end*, also the space past the end if they are too few."""
        cdef MDB_txn *writer = NULL
        if not self.holes.is_supported or txn_begin(self.env, NULL, 0, &writer) != 0:
            return 0
        cdef int64_t before_bytes = allocated_bytes(self.descriptor)
        if (punch_free_pages(&self.holes, writer, byte_count) < byte_count and includes_end
                and release_end(&self.holes, self._file_bytes())):
            self.reserved_end = 0
        cdef int64_t released_bytes = before_bytes - allocated_bytes(self.descriptor)
        mdb_txn_abort(writer)
        return max(released_bytes, 0)

    def _note_file(self):
        cdef int descriptor
        self._check(mdb_env_get_fd(self.env, &descriptor))
        self._check(named_file_note(&self.file, descriptor))
        # LMDB opens the file by name, and follows symlinks.
        named = os.lstat(self.file_name)
        if (named.st_dev, named.st_ino) != (self.file.device, self.file.number):
            raise StartError(f"{self.path}/data.mdb was replaced while it was being opened")

    cdef bint is_in_place(self) noexcept nogil:
        return named_file_is_in_place(&self.file)

    def close(self):
        """Close the environment, now or when its last reader ends."""
        self.closing = True
        if self.readers == 0:
            self.close_file()

    cdef void close_file(self) noexcept:
        if self.env != NULL:
            if 0 <= self.descriptor < DESCRIPTORS_MAX:
                SYNC_TIMES[self.descriptor] = NULL
            mdb_txn_abort(self.pin)
            mdb_txn_abort(self.doubtful_pin)
            mdb_txn_abort(self.spare_pin)
            self.pin = self.doubtful_pin = self.spare_pin = NULL
            mdb_env_close(self.env)
            self.env = NULL
        if self.checkpoints is not None:
            self.checkpoints.close()

    def _count_syncs(self):
        self._check(mdb_env_get_fd(self.env, &self.descriptor))
        if 0 <= self.descriptor < DESCRIPTORS_MAX:
            SYNC_TIMES[self.descriptor] = <PyObject *>self.sync_time

    cdef int begin_reading(self, MDB_txn **txn) noexcept:
        cdef int code
        if self.closing:
            return EINVAL
        code = mdb_txn_begin(self.env, NULL, MDB_RDONLY, txn)
        if code == 0:
            self.readers += 1
        return code

    cdef void end_reading(self, MDB_txn *txn) noexcept:
        mdb_txn_abort(txn)
        self.readers -= 1
        if self.closing:
            self.close()

    def _open(self, unsigned int flags):
        cdef int code
        cdef int dead
        cdef size_t map_bytes = MAP_BYTES
        while True:
            self._check(mdb_env_create(&self.env))
            self._check(mdb_env_set_userctx(self.env, &self.context))
            self._check(mdb_env_set_maxdbs(self.env, 3))
            self._check(mdb_env_set_maxreaders(self.env, READERS_MAX))
            self._check(mdb_env_set_mapsize(self.env, map_bytes))
            code = mdb_env_open(self.env, os.fsencode(self.path), flags, 0o600)
            if code == 0:
                break
            mdb_env_close(self.env)
            self.env = NULL
            # The machine may have less address space.
            if code != ENOMEM or map_bytes >> MAP_BYTES_MIN_SHIFT <= 1:
                self._check(code)
            map_bytes >>= 1
        mdb_reader_check(self.env, &dead)

    def _open_databases(self):
        cdef MDB_txn *txn = NULL
        cdef MDB_stat stat
        self._check(mdb_txn_begin(self.env, NULL, 0, &txn))
        # Create both in one transaction.
        mdb_stat(txn, MAIN_DATABASE, &stat)
        cdef unsigned int flags = MDB_CREATE if stat.ms_entries == 0 else 0
        cdef int code = mdb_dbi_open(txn, b"data", flags, &self.data)
        if code == 0:
            code = mdb_dbi_open(txn, b"meta", flags, &self.meta)
        if code == 0:
            code = self._open_history(txn, 0)
        if code != 0:
            mdb_txn_abort(txn)
            self._check(MDB_INVALID if code == MDB_NOTFOUND else code)
        self._check(mdb_txn_commit(txn))
        self.context.meta = self.meta

    cdef int _open_history(self, MDB_txn *txn, unsigned int flags) noexcept:
        cdef int code = mdb_dbi_open(txn, b"history", flags, &self.history)
        if code != 0:
            self.history = NO_DATABASE
        return 0 if code == MDB_NOTFOUND else code

    def create_history(self):
        """Create the database ``history`` unless it exists. Call it before the data thread runs."""
        cdef MDB_txn *txn = NULL
        if self.history != NO_DATABASE:
            return
        self._check(mdb_txn_begin(self.env, NULL, 0, &txn))
        cdef int code = self._open_history(txn, MDB_CREATE)
        if code != 0:
            mdb_txn_abort(txn)
        self._check(code or mdb_txn_commit(txn))

    def _check(self, int code):
        if code == 0:
            return
        if code == MDB_READERS_FULL:
            raise ResourceExhausted("too many concurrent reads: retry later", reason=Reason.OVERLOADED)
        if code in (MDB_INVALID, MDB_VERSION_MISMATCH, MDB_CORRUPTED, MDB_PAGE_NOTFOUND):
            remedy = "restore the directory from a backup, or use an empty directory"
        else:
            remedy = OPEN_REMEDY
        raise StartError(f"cannot open {self.path}: {mdb_strerror(code).decode()}", remedy)

    def _check_length(self):
        """Reject a truncated file: LMDB would only fail when it accesses the missing pages.

        Free pages at the end may be missing, since pages that are allocated and freed in one
        transaction are never written. The free list itself may be missing, so it is read by a child
        process, which may crash.
        """
        cdef MDB_envinfo info
        cdef MDB_stat stat
        mdb_env_info(self.env, &info)
        mdb_env_stat(self.env, &stat)
        cdef size_t pages_used = info.me_last_pgno + 1
        cdef size_t pages_there = os.path.getsize(os.path.join(self.path, "data.mdb")) // stat.ms_psize
        if pages_there >= pages_used:
            return
        child = os.fork()
        if child == 0:
            gc.disable()        # finalizers may wait for threads that the child doesn't have
            missing = True
            try:
                # Crash without a core dump or a report.
                resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
                signal.signal(signal.SIGBUS, signal.SIG_DFL)
                missing = not self._free_pages(pages_there).issuperset(range(pages_there, pages_used))
            finally:
                os._exit(missing)
        if os.waitpid(child, 0)[1] != 0:
            raise StartError(
                f"{self.path}/data.mdb is truncated: {pages_used - pages_there} pages are missing",
                "restore the directory from a backup, or use an empty directory",
            )

    def _free_pages(self, size_t least):
        """Return the numbers of all free pages from *least* on."""
        cdef MDB_txn *txn = NULL
        cdef MDB_cursor *cursor = NULL
        cdef const char *pages = NULL
        cdef size_t i, page, count = 0
        found = set()
        self._check(mdb_txn_begin(self.env, NULL, MDB_RDONLY, &txn))
        try:
            self._check(mdb_cursor_open(txn, 0, &cursor))   # LMDB's free list
            while next_free_record(cursor, <size_t>-1, &pages, &count) == 0:
                for i in range(count):
                    memcpy(&page, pages + i * sizeof(size_t), sizeof(size_t))
                    if page >= least:
                        found.add(page)
            mdb_cursor_close(cursor)
        finally:
            mdb_txn_abort(txn)
        return found

    cdef void _write_out(self) noexcept nogil:
        """Write the file's dirty pages to disk, chunk by chunk.

        This leaves little work for the sync that follows, and syncs of other files wait for at most
        one chunk.
        """
        cdef int64_t offset = 0
        cdef int64_t size = self._file_bytes()
        cdef int64_t chunk = max(<int64_t>WRITE_OUT_BYTES, size // WRITE_OUTS_MAX)
        while offset < size:
            sync_file_range(self.descriptor, offset, chunk, SYNC_FILE_RANGE_WAIT_BEFORE
                            | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER)
            offset += chunk

    cdef bint may_retry(self, int code) noexcept nogil:
        # After a failed write of the meta page, the next attempt fails with MDB_PANIC.
        if stats.failure != 0:
            return False
        return code == ENOSPC or code == EDQUOT or code == EIO or code == MDB_MAP_FULL

    def read_meta(self, bytes key not None):
        """Return the bytes stored under *key* in ``meta``, or None."""
        cdef MDB_txn *txn = NULL
        cdef MDB_val wanted, value
        wanted.mv_data, wanted.mv_size = <char *>key, len(key)
        self._check(mdb_txn_begin(self.env, NULL, MDB_RDONLY, &txn))
        cdef int code = mdb_get(txn, self.meta, &wanted, &value)
        found = None
        if code == 0:
            found = PyBytes_FromStringAndSize(<char *>value.mv_data, value.mv_size)
        mdb_txn_abort(txn)
        if code != MDB_NOTFOUND:
            self._check(code)
        return found

    def write_meta(self, dict pairs not None):
        """Store all items of *pairs* in ``meta`` in one durable transaction."""
        cdef MDB_txn *txn = NULL
        cdef MDB_val name, content
        cdef int code = 0
        cdef bytes key, value
        self._check(mdb_txn_begin(self.env, NULL, 0, &txn))
        for key, value in pairs.items():
            name.mv_data, name.mv_size = <char *>key, len(key)
            content.mv_data, content.mv_size = <char *>value, len(value)
            code = mdb_put(txn, self.meta, &name, &content, 0)
            if code != 0:
                mdb_txn_abort(txn)
                self._check(code)
        self._check(mdb_txn_commit(txn))
        if self.checkpoints is None:
            self._check(mdb_env_sync(self.env, 1))
            return
        try:
            self.checkpoint()
        except OSError as error:
            raise StartError(f"cannot write to {self.path}: {error.strerror}",
                             OPEN_REMEDY) from None

    @property
    def entry_count(self):
        """Return the number of records in ``data``."""
        cdef MDB_txn *txn = NULL
        cdef MDB_stat stat
        self._check(mdb_txn_begin(self.env, NULL, MDB_RDONLY, &txn))
        mdb_stat(txn, self.data, &stat)
        mdb_txn_abort(txn)
        return stat.ms_entries

    def free_page_count(self):
        """Return the number of pages in the file that are free, now or soon.

        Pages that the newest checkpoint needs are not counted.
        """
        cdef MDB_txn *txn = NULL
        cdef size_t total = 0
        cdef size_t pinned = mdb_txn_id(self.pin) if self.pin != NULL else <size_t>-1
        cdef int code = mdb_txn_begin(self.env, NULL, MDB_RDONLY, &txn)
        if code == MDB_READERS_FULL:
            return 0            # unknown, so assume none
        self._check(code)
        code = count_free_pages(txn, pinned, &total)
        mdb_txn_abort(txn)
        self._check(code)
        return total

    def hole_bytes(self):
        """Return the size of the free pages that take no disk space, since they were released."""
        return self._hole_bytes()

    cdef int64_t _hole_bytes(self) noexcept nogil:
        cdef int64_t end = max(self._file_bytes(), self.reserved_end)
        return self.holes.bytes_max and min(max(end - allocated_bytes(self.descriptor), 0),
                                            self.holes.bytes_max)

    cdef int64_t _backed_bytes(self) noexcept nogil:
        """Return the disk space that the file's pages take, including those of a failed commit."""
        return max(self._file_bytes(), file_size(self.descriptor)) - self._hole_bytes()

    def take_growth_bytes(self):
        """Return how much more disk space the pages take than at the last call; it may be less."""
        before_bytes, self.counted_bytes = self.counted_bytes, self._backed_bytes()
        return self.counted_bytes - before_bytes

    def disk_bytes(self):
        """Return (bytes by which the file can still grow, size of its file system)."""
        cdef int descriptor
        cdef MDB_envinfo info
        cdef MDB_stat stat
        self._check(mdb_env_get_fd(self.env, &descriptor))
        mdb_env_info(self.env, &info)
        mdb_env_stat(self.env, &stat)
        system = os.fstatvfs(descriptor)
        # The address space may be smaller than the disk.
        unmapped = info.me_mapsize - (info.me_last_pgno + 1) * stat.ms_psize
        return min(system.f_bavail * system.f_frsize, unmapped), system.f_blocks * system.f_frsize

    def state(self):
        """Return an EnvironmentState. Works without the GIL."""
        cdef MDB_txn *txn = NULL
        cdef MDB_envinfo info
        cdef MDB_stat stat
        cdef size_t free_pages = 0
        cdef size_t readers = self.readers
        cdef int code
        self._check(self.begin_reading(&txn))
        try:
            with nogil:
                mdb_env_info(self.env, &info)
                code = mdb_stat(txn, self.data, &stat)
                if code == 0:
                    code = count_free_pages(txn, <size_t>-1, &free_pages)
            self._check(code)
        finally:
            self.end_reading(txn)
        return EnvironmentState(stat.ms_psize, info.me_last_pgno + 1, free_pages, info.me_mapsize,
                                stat.ms_entries, stat.ms_depth, readers,
                                info.me_numreaders)


class EnvironmentState(NamedTuple):
    """Statistics of an environment."""

    page_bytes: int
    page_count: int         # pages in the file
    free_page_count: int    # pages that are free now, or once no reader needs them
    map_bytes: int          # the maximum size of the file
    entry_count: int        # records in ``data``
    depth: int              # pages from the root of ``data`` to a leaf
    reader_count: int       # open read transactions of this process
    reader_slots: int       # peak number of concurrent readers, across all processes


def make_environment(path):
    """Create an empty environment in *path*, atomically even if the power fails.

    LMDB rejects a file with incomplete first pages, so the file gets its final name last.
    """
    cdef Environment made = Environment.__new__(Environment)
    made.path = os.path.join(path, "unfinished")
    shutil.rmtree(made.path, ignore_errors=True)
    try:
        os.mkdir(made.path, 0o700)
    except OSError as error:
        raise StartError(f"cannot open {path}: {error.strerror}", OPEN_REMEDY) from None
    try:
        made._reserve_lock_file()
        made._open(MDB_NOTLS)
        made._open_databases()
        made._check(mdb_env_sync(made.env, 1))
    finally:
        made.close()
    os.rename(os.path.join(made.path, "data.mdb"), os.path.join(path, "data.mdb"))
    sync_directory(path)
    shutil.rmtree(made.path)


cdef object raise_unless_done(int code):
    """Raise OSError unless *code*, an LMDB code or an errno, is 0."""
    if code != 0:
        raise OSError(code, mdb_strerror(code).decode())


cdef int env_info(MDB_env *env, MDB_envinfo *info) noexcept nogil:
    return mdb_env_info(env, info)

cdef int txn_begin(MDB_env *env, MDB_txn *parent, unsigned int flags, MDB_txn **txn) noexcept nogil:
    if env == NULL:             # closed
        return EINVAL
    return mdb_txn_begin(env, parent, flags, txn)

cdef int txn_commit(MDB_txn *txn) noexcept nogil:
    return mdb_txn_commit(txn)

cdef int txn_commit_when(MDB_txn *txn, Ready ready, void *context) noexcept nogil:
    return regatta_commit_when(txn, ready, context)

cdef void txn_abort(MDB_txn *txn) noexcept nogil:
    mdb_txn_abort(txn)

cdef void txn_reset(MDB_txn *txn) noexcept nogil:
    mdb_txn_reset(txn)

cdef int txn_renew(MDB_txn *txn) noexcept nogil:
    return mdb_txn_renew(txn)

cdef void txn_check(MDB_txn *txn, CacheCheck *check) noexcept nogil:
    regatta_txn_check(txn, check)

cdef size_t txn_id(MDB_txn *txn) noexcept nogil:
    return mdb_txn_id(txn)

cdef Context *txn_context(MDB_txn *txn) noexcept nogil:
    return <Context *>mdb_env_get_userctx(mdb_txn_env(txn))

cdef int stat(MDB_txn *txn, MDB_dbi dbi, MDB_stat *stat) noexcept nogil:
    return mdb_stat(txn, dbi, stat)

cdef int get(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value) noexcept nogil:
    return mdb_get(txn, dbi, key, value)

cdef int put(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value, unsigned int flags) noexcept nogil:
    return mdb_put(txn, dbi, key, value, flags)

cdef int delete(MDB_txn *txn, MDB_dbi dbi, MDB_val *key) noexcept nogil:
    return mdb_del(txn, dbi, key, NULL)

cdef int cursor_open(MDB_txn *txn, MDB_dbi dbi, MDB_cursor **cursor) noexcept nogil:
    return mdb_cursor_open(txn, dbi, cursor)

cdef int cursor_open_beside(MDB_cursor *other, MDB_cursor **cursor) noexcept nogil:
    return mdb_cursor_open(mdb_cursor_txn(other), mdb_cursor_dbi(other), cursor)

cdef MDB_txn *cursor_txn(MDB_cursor *cursor) noexcept nogil:
    return mdb_cursor_txn(cursor)

cdef void cursor_path(MDB_cursor *cursor, MDB_path *path) noexcept nogil:
    regatta_cursor_path(cursor, path)

cdef void cursor_close(MDB_cursor *cursor) noexcept nogil:
    mdb_cursor_close(cursor)

cdef int cursor_renew(MDB_txn *txn, MDB_cursor *cursor) noexcept nogil:
    return mdb_cursor_renew(txn, cursor)

cdef int cursor_get(MDB_cursor *cursor, MDB_val *key, MDB_val *value, MDB_cursor_op op) noexcept nogil:
    return mdb_cursor_get(cursor, key, value, op)

cdef int cursor_put(MDB_cursor *cursor, MDB_val *key, MDB_val *value, unsigned int flags) noexcept nogil:
    return mdb_cursor_put(cursor, key, value, flags)

cdef int cursor_delete(MDB_cursor *cursor) noexcept nogil:
    return mdb_cursor_del(cursor, 0)

cdef int leaves_drop(MDB_cursor *cursor, MDB_val *end, size_t *pairs, size_t *left, Visit visit,
                     void *context) noexcept nogil:
    return regatta_leaves_drop(cursor, end, pairs, left, visit, context)

cdef void tree_abandon(MDB_txn *txn, MDB_dbi dbi) noexcept nogil:
    regatta_tree_abandon(txn, dbi)

cdef const char *error_text(int code) noexcept nogil:
    return mdb_strerror(code)
