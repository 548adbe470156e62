"""The operations that stage a table or meet a staged one, each with a model of its effect."""

import secrets

from regatta.cluster.replica.table_commands import sources_of, upstream_command
from regatta.pb.following_pb2 import CopyResponse
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.replication.initial_copy import TableCopy
from regatta.replication.throttle import Throttle
from regatta.storage import Position
from regatta.storage.table_meta import Upstream
from regatta.tables.rollback.rolling_back import Requester
from regatta.tables.rollback.undeleting import undelete
from regatta.tables.staging.policy import FATES, Fate, Purpose
from regatta.tables.staging.staged_table import StagedTable
from tests.unit.cluster.replica.nodes import TABLE
from tests.unit.storage.key_spaces import as_key_value
from tests.unit.tables.backups.streams import backup, put_back
from tests.unit.tables.history.scenes import newest
from tests.unit.tables.replacement.staged import Staged
from tests.unit.tables.staging.scene import (
    KEYS,
    LOCKS,
    check_like_writes,
    contents,
    observe,
    roll_back,
)

CLUSTER = bytes(range(16))


def state_of(observed, kind):
    """Return one kind of state in the policy's table; history and revisions are checked apart."""
    table = observed.table
    return (
        table.meta._asdict()
        | {
            "leases": observed.leases,
            "kafka_positions": observed.positions,
            "incarnation": table.incarnation,
            "key_space": table.meta.key_space.compacted,
            "history": None,
            "key_revisions": None,
        }
    )[kind]


class Operation:
    purpose = None
    is_dry_run = False
    is_exclusive = False  # `prepare` takes the table away from all other operations

    def __init__(self, engine, *, is_large):
        self.engine, self.is_large = engine, is_large
        self.prefix = b"k/" if is_large else b"k/0"
        self.rows = {key: secrets.token_bytes(4) for key in KEYS if key.startswith(self.prefix)}

    async def remember(self):
        """Note the good state of the table."""
        self.source, self.revision = observe(self.engine), newest(self.engine)

    async def prepare(self):
        """Do what precedes the operation, which is not interrupted."""

    def check(self, before, after):
        """Check the effect of a successful run."""
        assert contents(after.keys) == self.expected(contents(before.keys) if before else {})
        if self.purpose is None:
            return
        for kind, fates in FATES.items():
            if fates[self.purpose] == Fate.IF_NEW:
                assert state_of(after, kind) == state_of(before or self.source, kind), kind
            elif fates[self.purpose] == Fate.KEPT and before:
                assert state_of(after, kind) == state_of(before, kind), kind
        if FATES["leases"][self.purpose] != Fate.KEPT:
            is_carried = FATES["leases"][self.purpose] == Fate.SOURCE
            assert contents(after.leases) == contents(self.source.leases if is_carried else {})
        if FATES["key_revisions"][self.purpose] == Fate.SOURCE:
            assert after.keys == self.source.keys
        elif FATES["key_revisions"][self.purpose] == Fate.KEPT and before:
            check_like_writes(before, after)

    def expected(self, before):
        return contents(self.source.keys)


def plain(rows):
    return {key: (value, 0, 0) for key, value in rows.items()}


class Restore(Operation):
    purpose = Purpose.RESTORE

    async def remember(self):
        await super().remember()
        self.chunks = await backup(self.engine)

    async def run(self):
        options = self.source.table.meta.options._asdict()
        await put_back(self.engine, self.chunks, options=options)


class Refill(Operation):
    """The commands of a refill. `tests/integration/kafka` runs it with a broker."""

    purpose = Purpose.REFILL

    async def run(self):
        replica = await self.engine.tables.for_staging(TABLE, creates=True, is_explicit=True)
        staged = StagedTable(self.engine, replica, self.purpose)
        batch = [KeyValue(key=key, value=value) for key, value in self.rows.items()]
        commands = (Command(type=Command.PUT_BATCH, batch=one) for one in (batch[:1], batch[1:]))
        await staged.append([staged.step(command.SerializeToString()) for command in commands])
        await staged.finish(Command(positions=sources_of([Position("topic", 0, 5, 5, 0, b"")])))

    def expected(self, before):
        return plain(self.rows)


class FollowerCopy(Operation):
    purpose, is_exclusive = Purpose.FOLLOWER_COPY, True

    async def prepare(self):
        self.replica = await self.engine.tables.for_write(TABLE, adds_data=False)
        if not self.engine.tables.is_followed(TABLE):
            hand_over = upstream_command(Command.HAND_OVER, Upstream(CLUSTER, 0))
            await self.engine.change(self.replica, hand_over)
            self.engine.tables.note_origin(TABLE)

    async def run(self):
        records = [as_key_value(record) for record in self.source.records.values()]
        position = {"incarnation": CLUSTER, "revision": newest(self.engine) + 10}

        async def chunks(request):
            for some, is_last in (records[:5], False), (records[5:], True):
                batch = [one for one in some if one.key > request.last_key]
                yield CopyResponse(
                    position=position,
                    pairs=Command(batch=batch).SerializeToString(),
                    last_key=some[-1].key,
                    is_last=is_last,
                    key_count=len(records),
                )

        copy = TableCopy(self.engine, self.replica, TABLE, CLUSTER)
        await copy.finish(await copy.stage(chunks, Throttle(0)))


class Undelete(Operation):
    purpose, is_exclusive = Purpose.UNDELETE, True

    async def prepare(self):
        if observed := observe(self.engine):
            self.engine.deleted_state = observed
            await self.engine.tables.delete(TABLE)
        self.source = self.engine.deleted_state

    async def run(self):
        await undelete(self.engine, Requester(0, "", b""), TABLE)


class Rollback(Operation):
    purpose = Purpose.ROLLBACK

    async def run(self):
        await roll_back(self.engine, self.revision, self.prefix, dry_run=self.is_dry_run)

    def expected(self, before):
        def is_selected(key):
            return key.startswith(self.prefix) and key not in LOCKS

        earlier = {
            key: content for key, content in contents(self.source.keys).items() if is_selected(key)
        }
        return {key: one for key, one in before.items() if not is_selected(key)} | earlier


class RollbackDryRun(Rollback):
    is_dry_run = True


class Sync(Operation):
    purpose = Purpose.SYNC

    async def run(self):
        staged = Staged(self.engine)
        await staged.write({}, copy={"key": self.prefix, "range_end": self.prefix + b"\xff"})
        await staged.write(self.rows | {b"k/0new": None})
        await staged.commit()

    def expected(self, before):
        return {key: one for key, one in before.items() if key != b"k/0new"} | plain(self.rows)


class Replacement(Operation):
    purpose = Purpose.REPLACEMENT
    unchanged = dict.fromkeys(KEYS, b"bad") | {b"other": b"good"}

    async def run(self):
        staged = Staged(self.engine)
        await staged.write(self.unchanged, dry_run=self.is_dry_run)
        await staged.write(self.rows)
        await staged.commit(dry_run=self.is_dry_run)
        if self.is_dry_run:
            await staged.cancel()

    def expected(self, before):
        return plain(self.unchanged | self.rows)


class ReplacementDryRun(Replacement):
    purpose, is_dry_run = Purpose.DRY_RUN, True


class Reset(Operation):
    async def run(self):
        await self.engine.empty_table(TABLE)

    def expected(self, before):
        return {}


SIZED = Rollback, RollbackDryRun, Sync, Replacement, ReplacementDryRun
# Each kind, and whether it is large. The others take the same path at any size.
OPERATIONS = {
    f"{'large' if is_large else 'small'} {kind.__name__}": (kind, is_large)
    for kind in SIZED
    for is_large in (False, True)
} | {kind.__name__: (kind, True) for kind in (Restore, Refill, FollowerCopy, Undelete, Reset)}
