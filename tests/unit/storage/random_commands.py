"""Generates random commands."""

from random import Random

from regatta.pb.mvcc_pb2 import Command, KeyValue, RequestOp
from tests.unit.storage.commands import END, txn_of
from tests.unit.storage.storage import delete, put

STEPS = 400


def put_until(key: bytes, deadline_ms: int, value: bytes = b"value") -> Command:
    return Command(kv=KeyValue(key=key, value=value, deadline_ms=deadline_ms))


def touch(key: bytes, deadline_ms: int, range_end: bytes | None = None, **more: int) -> Command:
    pair = KeyValue(key=key, deadline_ms=deadline_ms, create_revision=more.pop("created", 0))
    return Command(type=Command.TOUCH, kv=pair, range_end=range_end, **more)


def add_ttl(key: bytes, deadline_ms: int, range_end: bytes | None = None, **more: int) -> Command:
    command = touch(key, deadline_ms, range_end, **more)
    command.type = Command.ADD_TTL
    return command


def expire(until_ms: int, key: bytes = b"\xff" * 3) -> Command:
    return Command(type=Command.EXPIRE, time_ms=until_ms, kv=KeyValue(key=key))


def increment(key: bytes, by: int) -> Command:
    return Command(type=Command.INCREMENT, kv=KeyValue(key=key), by=by)


def increment_until(key: bytes, deadline_ms: int, now_ms: int, by: int = 1) -> Command:
    pair = KeyValue(key=key, deadline_ms=deadline_ms)
    return Command(type=Command.INCREMENT_WITH_TTL, kv=pair, time_ms=now_ms, by=by)


def random_command(random: Random) -> Command:
    """Return a random command over a small set of keys and expiry times."""
    key = bytes([random.choice(b"abcdef")])
    end = random.choice([None, END, bytes([random.choice(b"bcdefg")])])
    deadline_ms = random.randrange(1, 9)
    kind = random.randrange(12)
    if kind == 0:
        return delete(key, end)
    if kind == 1:
        return touch(key, deadline_ms, end, pairs_max=random.choice([0, 2]))
    if kind == 2:
        return expire(deadline_ms, key)
    if kind == 3:
        return increment(key, 1)
    if kind == 4:
        pairs = [KeyValue(key=key, value=b"1", deadline_ms=deadline_ms - 2) for key in (b"a", key)]
        return Command(type=random.choice([3, 4, Command.TOUCH_BATCH]), batch=pairs)
    if kind == 8:
        return touch(key, deadline_ms, created=random.randrange(1, STEPS))
    if kind == 9:
        command = txn_of(
            [],
            [
                RequestOp(request_put=RequestOp.Put(key=key, value=b"4", ttl_ms=deadline_ms)),
                RequestOp(request_put=RequestOp.Put(key=b"b", value=b"5", keep_ttl=True)),
            ],
            [],
        )
        command.time_ms = random.randrange(4)
        return command
    if kind == 10:
        return add_ttl(key, deadline_ms, end, pairs_max=random.choice([0, 2]))
    if kind == 11:
        return increment_until(key, deadline_ms, random.randrange(deadline_ms))
    if kind == 5:
        return Command(type=Command.SEQUENCE, sequence=[put(key, b"2"), put_until(key, 5, b"3")])
    return put_until(key, random.choice([0, -1, deadline_ms]), b"%d" % deadline_ms)
