"""Generates random requests, which mostly refer to the model's keys, revisions and leases."""

import random
from collections.abc import Iterator

from regatta.etcd.pb import rpc_pb2 as rpc
from regatta.etcd.pb.kv_pb2 import KeyValue
from tests.integration.etcd.differential.model import (
    COMPARE_FIELDS,
    OPEN_END,
    OPERATIONS_MAX,
    REQUEST_BYTES_MAX,
    TTL_MAX_S,
    Model,
)

INT64_MAX = 2**63 - 1
KEY_BYTES_MAX = 1024
LONG_TTL_S = 1_000_000
WATCH_AGE_MAX = 900  # revisions

PLAIN_KEYS = [f"{parent}/{child}".encode() for parent in "abcd" for child in range(8)]
ODD_KEYS = [
    *(b"\0", b"\0\0", b"\0a", b"\x01", b"a", b"a\0", b"a/", b"a/1\0", b"a0", b"b\xff", b" "),
    *(b"\xff", b"\xff\xff", b"\xff\0", b"\x80\xfe", "é/ü".encode(), b"compact_rev_key"),
    # Long keys with a common prefix, around the sizes at which a store might shorten them.
    *(b"c/" + b"x" * (size - 2) for size in (255, 511, 512, KEY_BYTES_MAX - 1, KEY_BYTES_MAX)),
    *(b"c/" + b"x" * (KEY_BYTES_MAX - 3) + b"y", b"\xff" * KEY_BYTES_MAX),
]
VALUES = [b"", b"\0", b"1", b"10", b"2", b"v", b"v\0", b"\xff", b"\x80value"]
LEASE_IDS = [1, 2, 3, 255, 2**32, -1, -7, INT64_MAX, -INT64_MAX - 1]
WATCH_IDS = [1, 2, 3, 5, 100, -2, INT64_MAX]
FILTERS = ("min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision")


class Generator:
    """Generates requests. Each method is named after the client method that sends its request."""

    def __init__(self, model: Model, chance: random.Random) -> None:
        self._model = model
        self._chance = chance
        self._pick = chance.choice

    def _sometimes(self, probability: float) -> bool:
        return self._chance.random() < probability

    def _key(self) -> bytes:
        if self._sometimes(0.004):
            return b""
        if self._model.pairs and self._sometimes(0.25):
            return self._pick(list(self._model.pairs))
        return self._pick(ODD_KEYS if self._sometimes(0.25) else PLAIN_KEYS)

    def _span(self, single: float) -> dict[str, bytes]:
        """Return a key and a range_end; *single* is the probability of having no end."""
        key = self._key()
        if self._sometimes(single):
            return {"key": key}
        other = self._key()
        parent = self._pick(b"abcd").to_bytes(1, "big")
        key, end = self._pick(
            [
                (parent + b"/", parent + b"0"),
                (parent + b"/", parent + b"0"),
                (b"\0", OPEN_END),
                (key, OPEN_END),
                (key, other),
                sorted((key, other)),
                (key, self._pick((key, key + b"\0", b"\0\0", b"\xff"))),
                (key + b"\0", self._pick((OPEN_END, other + b"\0"))),
            ]
        )
        return {"key": key, "range_end": end}

    def _value(self) -> bytes:
        if self._sometimes(0.6):
            return self._pick(VALUES)
        return self._chance.randbytes(self._pick((3, 3, 3, 8, 8, 127, 128, 300, 5000)))

    def _revision(self) -> int:
        newest, oldest = self._model.revision, max(self._model.compacted, 1)
        if self._sometimes(0.75):
            recent = max(oldest, newest - self._pick((3, 30, WATCH_AGE_MAX)))
            return self._chance.randint(recent, newest)
        odd = (1, -1, -2, -INT64_MAX - 1, INT64_MAX, newest + 1000)
        return self._pick((oldest - 1, oldest, oldest + 1, newest, newest + 1, newest + 2, *odd))

    def _pair(self, key: bytes = b"") -> KeyValue:
        pairs = self._model.pairs
        return pairs.get(key) or self._pick([*pairs.values(), KeyValue()])

    def _lease_id(self) -> int:
        if self._model.leases and self._sometimes(0.85):
            return self._pick(list(self._model.leases))
        return self._pick([0, *LEASE_IDS])

    def range(self, options: float = 0.3) -> rpc.RangeRequest:
        """Return a range; *options* is the probability of sorting, and that of filters."""
        request = rpc.RangeRequest(
            **self._span(single=0.3),
            serializable=self._sometimes(0.3),
            keys_only=self._sometimes(0.2),
            count_only=self._sometimes(0.08),
        )
        if self._sometimes(0.4):
            request.limit = self._pick((1, 1, 2, 3, 5, 8, 10, 11, 30, -1, 2**32, INT64_MAX))
        if self._sometimes(0.3):
            request.revision = self._revision()
        if self._sometimes(options):
            request.sort_order = self._enum(3)
            request.sort_target = self._enum(5)
        if self._sometimes(options):
            for name in self._chance.sample(FILTERS, self._pick((1, 1, 2, 4))):
                near = getattr(self._pair(), name[len("min_") :])
                setattr(request, name, near if self._sometimes(0.6) else self._revision())
        return request

    def _enum(self, count: int) -> int:
        return self._pick((count, -1, 99)) if self._sometimes(0.01) else self._pick(range(count))

    def range_stream(self) -> rpc.RangeRequest:
        """Return a range that RangeStream mostly supports."""
        return self.range(options=0.08)

    def put(self, is_alone: bool = True) -> rpc.PutRequest:
        """Return a put. In a transaction, it has fewer reasons to fail."""
        request = rpc.PutRequest(key=self._key(), prev_kv=self._sometimes(0.4))
        may_ignore = request.key in self._model.pairs or self._sometimes(0.5 if is_alone else 0.1)
        request.ignore_value = may_ignore and self._sometimes(0.12)
        request.ignore_lease = may_ignore and self._sometimes(0.12)
        if not request.ignore_value or self._sometimes(0.05):
            request.value = self._value()
        if self._sometimes(0.03 if request.ignore_lease else 0.25):
            request.lease = self._lease_id()
        if is_alone and self._sometimes(0.002):
            sizes = (70_000, 800_000, REQUEST_BYTES_MAX - 4096, REQUEST_BYTES_MAX + 4096)
            request.value = self._chance.randbytes(16) * (self._pick(sizes) // 16)
        return request

    def delete_range(self) -> rpc.DeleteRangeRequest:
        """Return a delete, mostly of one key, so that the store does not stay empty."""
        return rpc.DeleteRangeRequest(**self._span(single=0.8), prev_kv=self._sometimes(0.5))

    def _compare(self) -> rpc.Compare:
        compare = rpc.Compare(**self._span(single=0.75), result=self._enum(4), target=self._enum(5))
        if self._sometimes(0.05):
            return compare
        is_matching = compare.target in range(5) and self._sometimes(0.96)
        field = COMPARE_FIELDS[compare.target] if is_matching else self._pick(COMPARE_FIELDS)
        if self._sometimes(0.55):
            operand = getattr(self._pair(compare.key), field)
            operand = operand[:5000] if field == "value" else operand
        elif field == "value":
            operand = self._value()
        elif field == "lease":
            operand = self._lease_id()
        elif field == "version":
            operand = self._pick((0, 0, 1, 2, 3, -1, INT64_MAX))
        else:
            operand = self._pick((0, self._revision()))
        setattr(compare, field, operand)
        return compare

    def _operation(self, depth: int) -> rpc.RequestOp:
        if self._sometimes(0.003):
            return rpc.RequestOp()
        if depth < 4 and self._sometimes(0.15):
            return rpc.RequestOp(request_txn=self._random_txn(depth + 1))
        if self._sometimes(0.4):
            return rpc.RequestOp(request_range=self.range())
        if self._sometimes(0.72):
            return rpc.RequestOp(request_put=self.put(is_alone=False))
        return rpc.RequestOp(request_delete_range=self.delete_range())

    def _random_txn(self, depth: int) -> rpc.TxnRequest:
        return rpc.TxnRequest(
            compare=[self._compare() for _ in range(self._pick((0, 1, 1, 1, 2, 3)))],
            success=[self._operation(depth) for _ in range(self._pick((0, 1, 1, 2, 3, 5)))],
            failure=[self._operation(depth) for _ in range(self._pick((0, 1, 1, 2, 3)))],
        )

    def _guarded_write(self) -> rpc.TxnRequest:
        """Return the transaction that Kubernetes writes with, which servers may treat specially."""
        put = self.put(is_alone=False)
        revision = self._model.pairs.get(put.key, KeyValue()).mod_revision
        if self._sometimes(0.3):
            revision = self._pick((0, self._revision()))
        delete = {"request_delete_range": {"key": put.key, "prev_kv": put.prev_kv}}
        return rpc.TxnRequest(
            compare=[rpc.Compare(key=put.key, target="MOD", mod_revision=revision)],
            success=[delete if self._sometimes(0.2) else {"request_put": put}],
            failure=[{"request_range": {"key": put.key}}] if self._sometimes(0.8) else [],
        )

    def _crowded_txn(self) -> rpc.TxnRequest:
        """Return a transaction near the limit on operations, which nested ones share."""
        request = rpc.TxnRequest()
        count = OPERATIONS_MAX + self._pick((-1, 0, 0, 1))
        inner = request
        if self._sometimes(0.5):
            outer_count = self._pick((1, 2, 64))
            request.compare.extend([rpc.Compare(key=b"none")] * outer_count)
            inner = self._pick((request.success, request.failure)).add().request_txn
            count -= outer_count
        part = self._pick(("compare", "success", "failure"))
        for number in range(count):
            if part == "compare":
                inner.compare.add(key=self._pick(PLAIN_KEYS), result="LESS", version=1000)
            elif number % 8:
                getattr(inner, part).add(request_range={"key": self._pick(PLAIN_KEYS)})
            else:
                getattr(inner, part).add(request_put={"key": PLAIN_KEYS[number // 8]})
        return request

    def _colliding_txn(self) -> rpc.TxnRequest:
        """Return a transaction that uses one key several times, at various depths."""
        key = self._pick(PLAIN_KEYS)
        request = rpc.TxnRequest()
        for _ in range(self._pick((2, 2, 3))):
            branch = request.success
            while self._sometimes(0.4):
                is_nested = bool(branch) and branch[-1].HasField("request_txn")
                nested = branch[-1] if is_nested and self._sometimes(0.5) else branch.add()
                branch = self._pick((nested.request_txn.success, nested.request_txn.failure))
            if self._sometimes(0.55):
                branch.add(request_put={"key": key, "value": self._value(), "prev_kv": True})
            else:
                end = self._pick((b"", b"", b"", key, key + b"\0", key[:1] + b"0", OPEN_END))
                branch.add(request_delete_range={"key": key, "range_end": end, "prev_kv": True})
        request.success.add(request_range={"key": key})
        return request

    def txn(self) -> rpc.TxnRequest:
        """Return a transaction."""
        if self._sometimes(0.02):
            return self._crowded_txn()
        if self._sometimes(0.06):
            return self._colliding_txn()
        return self._guarded_write() if self._sometimes(0.25) else self._random_txn(depth=0)

    def compact(self) -> rpc.CompactionRequest:
        """Return a compaction."""
        revision = 0 if self._sometimes(0.05) else self._revision()
        return rpc.CompactionRequest(revision=revision, physical=self._sometimes(0.2))

    def lease_grant(self) -> rpc.LeaseGrantRequest:
        """Return a grant."""
        ttl_s = LONG_TTL_S + self._pick(range(1000))
        if self._sometimes(0.2):
            ttl_s = self._pick((-1, 0, 1, 2, 3, 2**31, 2**32, TTL_MAX_S, TTL_MAX_S + 1, INT64_MAX))
        return rpc.LeaseGrantRequest(TTL=ttl_s, ID=self._pick((0, self._pick(LEASE_IDS))))

    def lease_revoke(self) -> rpc.LeaseRevokeRequest:
        """Return a revocation. While there are few leases, it mostly names none of them."""
        is_spared = len(self._model.leases) < 4 and self._sometimes(0.8)
        lease_id = self._pick([0, *LEASE_IDS]) if is_spared else self._lease_id()
        return rpc.LeaseRevokeRequest(ID=lease_id)

    def lease_keep_alive(self) -> rpc.LeaseKeepAliveRequest:
        """Return a renewal."""
        return rpc.LeaseKeepAliveRequest(ID=self._lease_id())

    def lease_time_to_live(self) -> rpc.LeaseTimeToLiveRequest:
        """Return a request for the state of a lease."""
        return rpc.LeaseTimeToLiveRequest(ID=self._lease_id(), keys=self._sometimes(0.7))

    def lease_leases(self) -> rpc.LeaseLeasesRequest:
        """Return a request for all leases."""
        return rpc.LeaseLeasesRequest()

    def surge(self) -> Iterator[tuple[str, object]]:
        """Yield calls that write, read and delete more than a server might handle in one step."""
        key_count, value_bytes, batch = self._pick(((1320, 4, 120), (6, 900_000, 1)))
        span = {"key": b"e/", "range_end": b"e0"}
        lease_id = self._pick([0, *self._model.leases])
        for first in range(0, key_count, batch):
            request = rpc.TxnRequest()
            for number in range(first, first + batch):
                value = self._chance.randbytes(4) * (value_bytes // 4)
                put = {"key": b"e/%d" % number, "value": value, "lease": lease_id}
                request.success.add(request_put=put)
            yield "txn", request
        for method in ("range", "range", "range_stream", "txn"):
            request = getattr(self, "range" if method == "txn" else method)()
            request.MergeFrom(rpc.RangeRequest(**span, limit=self._pick((0, 5, 500, 1001))))
            in_txn = rpc.TxnRequest(success=[{"request_range": request}])
            yield method, in_txn if method == "txn" else request
        if lease_id and self._sometimes(0.5):
            yield "lease_time_to_live", rpc.LeaseTimeToLiveRequest(ID=lease_id, keys=True)
            yield "lease_revoke", rpc.LeaseRevokeRequest(ID=lease_id)
        delete = rpc.DeleteRangeRequest(**span, prev_kv=self._sometimes(0.5))
        in_txn = rpc.TxnRequest(success=[{"request_delete_range": delete}])
        yield self._pick((("delete_range", delete), ("txn", in_txn)))

    def watch(self) -> rpc.WatchCreateRequest:
        """Return a request for a watch."""
        request = rpc.WatchCreateRequest(
            **self._span(single=0.3),
            prev_kv=self._sometimes(0.5),
            fragment=self._sometimes(0.3),
            watch_id=self._pick(WATCH_IDS) if self._sometimes(0.3) else 0,
        )
        if self._sometimes(0.03):
            request.key = b""
        if self._sometimes(0.3):
            request.filters.extend(self._pick(([0], [1], [0], [1], [0, 1], [1, 1], [2], [7, 0])))
        newest = self._model.revision
        if self._sometimes(0.15):
            request.start_revision = newest + self._pick((1, 1, 1, 2, 5, 20))
        elif self._sometimes(0.12):
            request.start_revision = self._model.compacted + self._pick((-5, -1, 0, 0, 1))
        elif self._sometimes(0.5):
            request.start_revision = self._revision()
        if max(self._model.compacted, 1) <= request.start_revision < newest - WATCH_AGE_MAX:
            request.start_revision = newest
        return request
