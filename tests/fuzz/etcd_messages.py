"""Generates the requests of etcd's API and the commands of a key space, and mutates them."""

from random import Random
from typing import TypeVar

from google.protobuf.message import DecodeError, Message

from regatta.etcd.pb import rpc_pb2 as rpc
from regatta.pb.mvcc_pb2 import Command, KeyValue, StoredKeyValue
from regatta.storage import leases
from tests.fuzz import messages
from tests.fuzz.messages import BYTES, ENDS, KEYS, LEASES, MASK, NUMBERS, VALUES, VARINT
from tests.fuzz.mutation import below, pick
from tests.unit.storage import key_spaces

M = TypeVar("M", bound=Message)

# The last key sorts after the records of leases.
ALL_KEYS = (*KEYS, *KEYS[:3], b"\xff" * 9)
# Protobuf reads only 32 bits of an enum, and all 64 of a bool.
ODD_NUMBERS = (*NUMBERS, 3, 4, 5, 1 << 32, (1 << 32) + 1, (1 << 32) + 3, -4)
OPERANDS = ("version", "create_revision", "mod_revision", "value", "lease")
BOUNDS = ("min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision")


def revision_near(chance: Random, revision: int) -> int:
    """Return a revision that is usually at most a little older than *revision*."""
    return pick(chance, NUMBERS) if chance.random() < 0.1 else revision + 1 - below(chance, 12)


def range_end(chance: Random) -> bytes:
    """Return the end of a range, or more often none."""
    return pick(chance, ENDS) if chance.random() < 0.4 else b""


def range_request(chance: Random, revision: int) -> rpc.RangeRequest:
    """Return a request for a table at *revision*."""
    request = rpc.RangeRequest(key=pick(chance, ALL_KEYS), range_end=pick(chance, ENDS))
    request.keys_only, request.count_only = chance.random() < 0.2, chance.random() < 0.1
    request.serializable = chance.random() < 0.5
    if chance.random() < 0.3:
        request.limit = pick(chance, NUMBERS)
    if chance.random() < 0.15:
        request.revision = revision_near(chance, revision)
    if chance.random() < 0.2:
        setattr(request, pick(chance, BOUNDS), revision_near(chance, revision))
    if chance.random() < 0.1:
        request.MergeFromString(bytes([5 << 3, below(chance, 3), 6 << 3, below(chance, 5)]))
    return request


def put_request(chance: Random, _revision: int) -> rpc.PutRequest:
    """Return a request that may have a lease, or keep the key's lease or value."""
    request = rpc.PutRequest(key=pick(chance, ALL_KEYS), prev_kv=chance.random() < 0.3)
    if chance.random() < 0.03:
        request.ignore_value = True
    else:
        request.value = pick(chance, VALUES)
    if chance.random() < 0.3:
        request.lease = pick(chance, LEASES)
    else:
        request.ignore_lease = chance.random() < 0.15
    return request


def delete_request(chance: Random, _revision: int) -> rpc.DeleteRangeRequest:
    """Return a request for a key or a range."""
    key, prev_kv = pick(chance, ALL_KEYS), chance.random() < 0.3
    return rpc.DeleteRangeRequest(key=key, range_end=range_end(chance), prev_kv=prev_kv)


def comparison(chance: Random, revision: int) -> rpc.Compare:
    """Return a comparison, whose operand does not always belong to its target."""
    target = below(chance, len(OPERANDS))
    found = rpc.Compare(key=pick(chance, ALL_KEYS), range_end=range_end(chance))
    found.MergeFromString(bytes([1 << 3, below(chance, 4), 2 << 3, target]))
    name = OPERANDS[target] if chance.random() < 0.9 else pick(chance, OPERANDS)
    numbers = (0, *LEASES, revision_near(chance, revision))
    setattr(found, name, pick(chance, VALUES) if name == "value" else pick(chance, numbers))
    return found


def txn_request(
    chance: Random, revision: int, depth: int = 2, *, writes: bool = True
) -> rpc.TxnRequest:
    """Return a transaction with up to *depth* nested levels."""
    found = rpc.TxnRequest(compare=[comparison(chance, revision) for _ in range(below(chance, 3))])
    for branch in found.success, found.failure:
        for _ in range(below(chance, 4)):
            turn = chance.random()
            if turn < 0.15 and depth:
                branch.add(request_txn=txn_request(chance, revision, depth - 1, writes=writes))
            elif turn < 0.35 or not writes:
                branch.add(request_range=range_request(chance, revision))
            elif turn < 0.85:
                branch.add(request_put=put_request(chance, revision))
            else:
                branch.add(request_delete_range=delete_request(chance, revision))
    return found


def deeply_nested(chance: Random) -> bytes:
    """Return a transaction whose depth or number of branches is close to the limit."""
    if chance.random() < 0.2:
        return b"\x12\x02\x22\x00" * (8189 + below(chance, 5))
    found = rpc.TxnRequest(success=[{"request_put": {"key": b"key"}}]).SerializeToString()
    for _ in range(127 + below(chance, 5)):
        found = messages.join([(2, BYTES, messages.join([(4, BYTES, found)]))])
    return found


def add_stored_fields(chance: Random, pair: KeyValue) -> None:
    """Give a pair a version and a lease, and sometimes the revisions of a backup."""
    added = StoredKeyValue(version=pick(chance, NUMBERS), lease=pick(chance, (0, *LEASES)))
    if chance.random() < 0.3:
        added.create_revision, added.mod_revision = pick(chance, NUMBERS), pick(chance, NUMBERS)
    pair.MergeFromString(added.SerializeToString())


def command(chance: Random, revision: int = 10) -> Command:
    """Return a command of a key space, or one that renews or ends leases."""
    turn, lease, time_ms = chance.random(), pick(chance, LEASES), 1 + below(chance, 9)
    if turn < 0.15:
        return key_spaces.grant(lease, time_ms)
    if turn < 0.19:
        return key_spaces.revoke(lease)
    if turn < 0.22:
        return key_spaces.compact(revision_near(chance, revision) & MASK)
    if turn < 0.25:
        return Command(type=Command.EXPIRE, time_ms=time_ms)
    if turn < 0.28:
        pair = KeyValue(key=pick(chance, (leases.lease_key(lease), *KEYS)), deadline_ms=time_ms)
        return Command(type=pick(chance, (Command.TOUCH, Command.ADD_TTL)), kv=pair)
    found = Command(type=Command.ETCD_TXN)
    found.etcd_txn = txn_request(chance, revision).SerializeToString()
    if chance.random() < 0.1:
        found.answer_bytes_max = pick(chance, (1, 200))
    if chance.random() < 0.05:
        found.batch.add(key=pick(chance, KEYS), mod_revision=pick(chance, (0, revision)))
    return found


def any_command(chance: Random, revision: int = 10, share: float = 0.3) -> Command:
    """Return a command of a key space with the probability *share*, and otherwise a native one."""
    if chance.random() < share:
        return command(chance, revision)
    found = messages.command(chance)
    if chance.random() < 0.2:
        for pair in [found.kv] if found.type == Command.PUT else found.batch:
            add_stored_fields(chance, pair)
        found.has_leases = chance.random() < 0.5
        for operation in found.txn.success:
            if operation.HasField("request_put"):
                put = operation.request_put
                put.MergeFrom(key_spaces.put_with_lease(put.key, pick(chance, LEASES)))
    return found


def with_odd_number(chance: Random, message: bytes) -> bytes:
    """Return *message* with one more number field, at any depth."""
    fields = messages.split(message)
    inner = [
        at
        for at, (_, kind, content) in enumerate(fields)
        if kind == BYTES and content and messages.looks_whole(content)
    ]
    if inner and chance.random() < 0.9:
        number, _, content = fields[at := pick(chance, inner)]
        fields[at] = number, BYTES, with_odd_number(chance, content)
    else:
        value = messages.varint(pick(chance, ODD_NUMBERS) & MASK, below(chance, 2))
        fields.append((1 + below(chance, 13), VARINT, value))
    return messages.join(fields)


def changed(chance: Random, message: bytes) -> bytes:
    """Like messages.changed, but the result is more often still valid."""
    turn = chance.random()
    if turn < 0.3:
        return message
    return with_odd_number(chance, message) if turn < 0.5 else messages.changed(chance, message)


def parsed(kind: type[M], body: bytes) -> M | None:
    """Return a message as the protobuf package decodes it, or None if it is malformed."""
    try:
        return kind.FromString(body)
    except DecodeError:
        return None
