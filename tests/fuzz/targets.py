"""The fuzz targets. Each takes a Random, generates one input from it, and checks the result."""

import asyncio
import json
import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random
from typing import Any

import cramjam
from google.protobuf.message import DecodeError

from regatta.base import limits
from regatta.base.error_encoding import native_error
from regatta.base.errors import Code, InvalidArgument, RegattaError, StartError
from regatta.base.http2 import Call, Session, live_streams
from regatta.base.wire._snappy import unframe
from regatta.cluster.replica._leaders import Leaders
from regatta.pb.mvcc_pb2 import Command, CommandResult, Txn
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RangeResponse,
    ResetRequest,
    TxnRequest,
    TxnResponse,
)
from regatta.server.api import json_codec
from regatta.server.api.kv import KV
from regatta.server.api.maintenance import Maintenance
from regatta.server.api.rest import Rest
from regatta.server.api.rest_routes import ROUTES
from regatta.server.api.service import methods_of
from regatta.server.api.tables import TablesService
from regatta.server.api.timeouts import TimerWheel
from regatta.storage import RaftLog, ReadSnapshot, StateMachine, journal
from regatta.storage._env import Environment
from regatta.storage._snapshot_transfer import stored_transfers
from regatta.storage.opening import open_stores
from regatta.tables.backups import snappy_frames as frames
from regatta.tables.backups.backup_stream import RecordReader
from regatta.tables.engine import Engine
from regatta.tables.kv._node_handler import NodeHandler
from tests.fuzz import (
    acl,
    changes,
    client,
    compressed,
    config_files,
    decoding,
    documents,
    etcd_commands,
    etcd_json,
    etcd_messages,
    etcd_requests,
    etcd_watches,
    file_headers,
    imports,
    journal_batches,
    kafka,
    messages,
    page_corruption,
    peers,
    raft,
    raft_forgery,
    replicated,
    rest_requests,
    txns,
    writes,
)
from tests.fuzz.applier import Applier
from tests.fuzz.frames import (
    DATA,
    FRAME_BYTES_MAX,
    SETTINGS,
    call,
    changed_conversation,
    parse_frames,
)
from tests.fuzz.handlers import GROUP, VALUE, read_handler
from tests.fuzz.mutation import below, mutate_bytes, pick
from tests.unit.storage import pages
from tests.unit.storage.storage import running

Run = Callable[[Random], None]


def nothing() -> None:
    """Ignore the notification that output is ready; the targets poll for it."""


# HTTP/2: any client input yields valid frames and leaks no streams.


def respond(call: Call) -> None:
    """Echo a request. The length of its path determines the gRPC status."""

    def go_on() -> None:
        if not call.is_grpc:
            if call.ended and not call.cancelled:
                call.respond(200, [(b"content-type", b"text/plain")], call.take_body())
            return
        try:
            while (body := call.next_message()) is not None:
                call.send_message(body)
        except RegattaError as error:
            call.finish(error.code, str(error))
            return
        if call.ended:
            call.finish(len(call.path) % 17, "text \u20ac\n", [(b"x-more", b"yes")])

    call.listener = go_on
    go_on()


def drain(session: Session, bytes_max: int) -> bytes:
    """Return all pending output."""
    chunks = []
    while chunk := session.output(bytes_max):
        chunks.append(chunk)
    return b"".join(chunks)


def check_output(output: bytes) -> None:
    """Check that server output consists of whole frames of legal size, starting with SETTINGS."""
    frames, rest = parse_frames(output)
    assert not rest, f"{len(rest)} bytes of an unfinished frame"
    assert all(len(frame.payload) <= FRAME_BYTES_MAX for frame in frames)
    assert not frames or frames[0].kind == SETTINGS


@contextmanager
def http2(directory: Path) -> Iterator[Run]:
    """Fuzz a session and its native handlers with mutated HTTP/2 conversations."""
    with read_handler(directory) as reads:
        kept = writes.Writes(Leaders())
        handler = NodeHandler(reads, kept.handler)

        def run(chance: Random) -> None:
            data = changed_conversation(chance)
            session = Session(handler, respond, nothing)
            step = pick(chance, (1 << 20, 1 << 20, 1 + below(chance, 300), 9))
            bytes_max = pick(chance, (1, 100, 65_536))
            output = []
            step = max(step, len(data) // 100)
            for offset in range(0, len(data), step):
                session.receive(data[offset : offset + step])
                if chance.random() < 0.5:
                    kept.respond_to_some(chance)
                if chance.random() < 0.7:
                    output.append(drain(session, bytes_max))
            if chance.random() < 0.8:
                check_output(b"".join(output) + drain(session, bytes_max))
            session.close()
            kept.respond_to_some(chance)
            kept.forget()
            assert live_streams() == 0

        yield run


# Protobuf, the read path: compared with the protobuf package.


@contextmanager
def reads_of_keys(directory: Path) -> Iterator[Run]:
    """Check the native read path's responses to transactions that read single keys."""
    with read_handler(directory) as handler:

        def run(chance: Random) -> None:
            request = TxnRequest(table=messages.TABLE, serializable=chance.random() < 0.5)
            for _ in range(below(chance, 12)):
                request.success.add().request_range.key = pick(chance, messages.KEYS)
            body = messages.changed(chance, request.SerializeToString())
            session = Session(handler, lambda call: None, nothing)
            session.receive(call(b"Txn", body))
            found = [
                frame for frame in parse_frames(drain(session, 1 << 20))[0] if frame.kind == DATA
            ]
            session.close()
            if found:
                asked = TxnRequest.FromString(body)
                responses = TxnResponse.FromString(found[0].payload[5:]).responses
                assert not asked.compare
                assert [response.response_range.count for response in responses] == [
                    operation.request_range.key in messages.KEYS[:-1] for operation in asked.success
                ]

        yield run


def is_native(body: bytes) -> bool:
    """Return whether the native path should serve a request, as parsed by the protobuf package."""
    try:
        request = RangeRequest.FromString(body)
    except DecodeError:
        return False
    numbers = (
        *(request.limit, request.min_mod_revision, request.max_mod_revision),
        *(request.min_create_revision, request.max_create_revision),
    )
    return (
        min(numbers) >= 0
        and len(request.table) > 0
        and 1 <= len(request.key) <= 1024
        and len(request.range_end) <= 1024
        and not (request.keys_only and request.count_only)
        and not (request.time_ms or request.hold)
        and request.revision <= (1 if request.table == messages.TABLE else 0)
    )


def is_plain(body: bytes) -> bool:
    """Return whether a message has no duplicate fields or groups, which may always be declined."""
    return messages.looks_whole(body) and len(
        {number for number, _, _ in messages.split(body)}
    ) == len(messages.split(body))


def expected_response(body: bytes, revision: int) -> RangeResponse | None:
    """Return the expected response to a native request, or None if the table does not exist."""
    request = RangeRequest.FromString(body)
    if request.table != messages.TABLE:
        return None
    response = RangeResponse(revision=revision)
    header = response.header
    header.shard_id, header.replica_id, header.raft_term, header.raft_leader_id = GROUP, 1, 1, 1
    end = request.range_end or request.key + b"\0"
    lowest = max(request.min_mod_revision, request.min_create_revision)
    highest = min(request.max_mod_revision or revision, request.max_create_revision or revision)
    found = [
        key
        for key in sorted(messages.KEYS[:-1])
        if request.key <= key and (key < end or end == b"\0") and lowest <= revision <= highest
    ]
    taken = found[: request.limit or None]
    response.count, response.more = len(taken), len(taken) < len(found)
    for key in [] if request.count_only else taken:
        pair = response.kvs.add(key=key)
        pair.create_revision = pair.mod_revision = revision
        pair.value = b"" if request.keys_only else VALUE
    return response


@contextmanager
def ranges(directory: Path) -> Iterator[Run]:
    """Check native Range responses against responses built with the protobuf package."""
    with read_handler(directory) as handler:

        def run(chance: Random) -> None:
            body = messages.changed(chance, messages.range_request(chance))
            declined: list[Call] = []
            session = Session(handler, declined.append, nothing)
            session.receive(call(b"Range", body))
            frames, _ = parse_frames(drain(session, 65_536))
            session.close()
            responded = [frame.payload for frame in frames if frame.kind == DATA]
            if declined:
                assert not (is_plain(body) and is_native(body)), "declined a request it must serve"
                return
            assert is_native(body), "served a request it must decline"
            expected = expected_response(body, revision=1)
            if expected is None:
                assert responded == []
            else:
                assert RangeResponse.FromString(b"".join(responded)[5:]) == expected

        yield run


# Protobuf, the write path: compared with the protobuf package and the Python handlers' proposals.


METHODS = {PutRequest: b"Put", DeleteRangeRequest: b"DeleteRange", TxnRequest: b"Txn"}


@contextmanager
def native_writes(directory: Path) -> Iterator[Run]:
    """Fuzz the native handler of write requests."""
    kept = writes.Writes(Leaders())

    def ask(kind: type[writes.Request], body: bytes) -> Session:
        session = Session(kept.handler, lambda call: None, nothing)
        session.receive(call(METHODS[kind], body))
        return session

    def run(chance: Random) -> None:
        writes.check(kept, ask, chance)
        assert live_streams() == 0

    yield run


# Protobuf, the state machine: no log entry crashes it, and its counts stay correct.

CODES = (Code.OK, Code.RESOURCE_EXHAUSTED, Code.ABORTED, Code.INTERNAL)


@contextmanager
def commands(directory: Path) -> Iterator[Run]:
    """Fuzz the state machine with log commands and read-only transactions."""
    applier = Applier(directory)

    def run(chance: Random) -> None:
        command = messages.command(chance)
        if chance.random() < 0.1:
            command.restore.CopyFrom(messages.restore(chance))
        if chance.random() < 0.2:
            command = messages.meta_command(chance)
        if chance.random() < 0.1:
            command = messages.history_command(chance)
        if chance.random() < 0.1:
            command = etcd_messages.command(chance)
        proper = command.SerializeToString()
        payload = messages.changed(chance, proper)
        code, _, result = applier.apply(payload)
        if code in (Code.UNAVAILABLE, Code.FAILED_PRECONDITION, Code.UNIMPLEMENTED):
            # The table is closed or follows a leader cluster, or stopped at an unknown command.
            applier.make_table()
            return
        assert code in CODES or result.startswith(b"etcdserver: "), (code, result)
        if code == Code.OK:
            CommandResult.FromString(result)
        else:
            assert result.decode()
            assert payload != proper or code != Code.INTERNAL
        if chance.random() < 0.3:
            read(chance, applier.environment)
        if chance.random() < 0.002:
            applier.check_counts()

    yield run
    applier.check_counts()
    applier.close()


@contextmanager
def chunks(directory: Path) -> Iterator[Run]:
    """Fuzz snapshot chunks. An invalid chunk must abort the transfer and do nothing else."""
    applier = Applier(directory)
    index = 0

    def run(chance: Random) -> None:
        nonlocal index
        after = index if chance.random() < 0.8 else below(chance, 3)
        keys = sorted({pick(chance, messages.KEYS) for _ in range(below(chance, 5))})
        chunk = peers.chunk(chance, after, keys)
        if chance.random() < 0.6:
            chunk = mutate_bytes(chance, chunk)
        code, _, result = applier.add_chunk(chunk)
        assert code in (Code.OK, Code.ABORTED), (code, result)
        index = 0 if code else int.from_bytes(result[:8], "big") % (1 << 62)
        if chance.random() < 0.002:
            applier.check_counts()
            stored_transfers(applier.environment)

    yield run
    applier.check_counts()
    applier.close()


@contextmanager
def backups(directory: Path) -> Iterator[Run]:
    """Fuzz the backup stream of a table. It must yield commands or be rejected."""

    def run(chance: Random) -> None:
        stream, position = RecordReader(0, 0), 0
        commands = [
            etcd_messages.any_command(chance).SerializeToString() for _ in range(below(chance, 9))
        ]
        found = b"".join(len(command).to_bytes(8, "little") + command for command in commands)
        if chance.random() < 0.3:
            found = mutate_bytes(chance, found)
        packed = frames.stream_identifier + b"".join(frames.pack(found, 1 << 20))
        if chance.random() < 0.5:
            packed = mutate_bytes(chance, packed)
        with suppress(InvalidArgument):
            for at in range(0, len(packed), step := 1 + below(chance, len(packed))):
                stream.add(packed[at : at + step])
                for part in stream.take():
                    assert not Command.FromString(part.command).HasField("restore")
                    assert position == part.previous < part.next
                    position = part.next
            stream.check_end()

    yield run


def read(chance: Random, environment: Environment) -> None:
    """Run a mutated transaction on a read snapshot, unless the mutation made it write."""
    transaction = messages.transaction(chance)
    for operations in (transaction.success, transaction.failure):
        for operation in list(operations):
            if not operation.HasField("request_range"):
                operations.remove(operation)
    payload = messages.changed(chance, transaction.SerializeToString())
    try:
        reads = Txn.FromString(payload)
    except DecodeError:
        return
    if all(
        operation.WhichOneof("request") == "request_range"
        for operation in (*reads.success, *reads.failure)
    ):
        snapshot = ReadSnapshot(environment)
        table = snapshot.find(messages.TABLE)
        assert table is not None
        code, _, result = snapshot.transact(table.table_id, payload)
        assert not code or native_error(code, result).code in CODES
        assert code or CommandResult.FromString(result) is not None


# JSON: the codec alone, and the routes with a complete engine.

REQUESTS = (RangeRequest, PutRequest, DeleteRangeRequest, TxnRequest, ResetRequest)
PATHS = (*ROUTES, "/v1/kv/range?x=%00", "/v1/kv/range?text=1&defaults=1", "/", "/v1/kv")
GOOD_STATUSES = {200, 400, 404, 405, 429}


def check_codec(chance: Random, body: bytes) -> None:
    """Check that a body is either rejected, or decodes to a request that survives a round trip."""
    request_class = pick(chance, REQUESTS)
    request = request_class()
    try:
        json_codec.decode(request, body)
    except InvalidArgument:
        return
    again = request_class()
    json_codec.decode(again, json_codec.encode(request))
    assert again == request


@contextmanager
def json_bodies(directory: Path) -> Iterator[Run]:
    """Fuzz the JSON codec and the REST routes."""
    loop = asyncio.new_event_loop()
    stores = open_stores(directory / "log", directory / "data")
    failures: list[str] = []
    engine = Engine(stores, 1, failures.append)
    engine.attach(loop)
    methods, wheel = (
        methods_of([KV(engine), TablesService(engine), Maintenance(engine)]),
        TimerWheel(),
    )
    rest = Rest(methods, wheel)

    async def ask(chance: Random, body: bytes) -> None:
        method = "POST" if chance.random() < 0.95 else pick(chance, ("GET", "HEAD", "", "\0"))
        headers: dict[str, str] = {}
        if chance.random() < 0.1:
            headers["Grpc-Timeout"] = pick(chance, ("1S", "x", "", "99999999H", "-1S", "1s"))
        status, _, response = await rest.handle(method, pick(chance, PATHS), headers, body)
        assert status in GOOD_STATUSES, f"status {status}: {response!r}"
        if status == 400:
            error: dict[str, Any] = json.loads(response)
            assert error["message"]
            assert error["code"] in (Code.INVALID_ARGUMENT, Code.FAILED_PRECONDITION)
        elif status == 200:
            json.loads(response)

    def run(chance: Random) -> None:
        body = documents.document(chance)
        if chance.random() < 0.6:
            check_codec(chance, body)
        else:
            loop.run_until_complete(ask(chance, body))
        assert not failures

    yield run
    loop.run_until_complete(engine.close())
    stores.close()
    loop.close()


# Raft: messages from peers.


@contextmanager
def raft_messages(directory: Path) -> Iterator[Run]:
    """Compare the Raft decoders with the protobuf package, and send some messages to a group."""

    def run(chance: Random) -> None:
        if chance.random() < 0.9:
            raft.check_decoders(chance)
        else:
            raft_forgery.check_group(chance)

    yield run


# Snappy: compared with the library's decoder.


def snappy_input(chance: Random) -> bytes:
    """Return the output of the library's encoder, usually mutated."""
    chunks = [
        mutate_bytes(chance, b"value") * below(chance, 1 + pick(chance, (3, 30, 3000)))
        for _ in range(below(chance, 6))
    ]
    packed = bytes(cramjam.snappy.compress(b"".join(chunks)))
    if chance.random() < 0.2:
        return packed
    if chance.random() < 0.5:  # mutate only the elements after the headers
        at = min(len(packed), 18)
        return packed[:at] + mutate_bytes(chance, packed[at:])
    return mutate_bytes(chance, packed)


@contextmanager
def snappy(directory: Path) -> Iterator[Run]:
    """Check that valid and corrupt framed snappy decodes as it does with the library."""

    def run(chance: Random) -> None:
        data = snappy_input(chance)
        bytes_max = pick(chance, (1 << 20, 1 << 20, 100))
        found = unframe(data, bytes_max)
        if isinstance(found, int):
            assert found > bytes_max
        elif found is not None:
            assert len(found) <= bytes_max
            assert not data or found == bytes(cramjam.snappy.decompress(data))

    yield run


# Kafka: the records of a topic.


@contextmanager
def kafka_batches(directory: Path) -> Iterator[Run]:
    """Compare the encoding of polled records with a model."""
    yield kafka.check_batches


# Serialized transactions.


@contextmanager
def transactions(directory: Path) -> Iterator[Run]:
    """Compare the handling of transaction requests and responses with the protobuf package."""
    yield txns.check


# Storage pages: lookups in valid pages are correct, and corrupt ones cause no out-of-bounds read.


@contextmanager
def pages_of_keys(directory: Path) -> Iterator[Run]:
    """Look up keys in valid and corrupt page trees."""
    find = pages.lookups().find

    def run(chance: Random) -> None:
        names = {chance.randbytes(1 + below(chance, 3)) for _ in range(1 + below(chance, 60))}
        pairs = sorted((bytes(7) + b"\x01" + name * 5, name) for name in names)
        data, root, depth = pages.tree(pairs, 1 + below(chance, 20), 2 + below(chance, 6))
        keys = [key for key, _ in pairs] + [chance.randbytes(9) for _ in range(3)]
        found = find(data, pages.PAGE_BYTES, root, depth, keys)
        assert found == [dict(pairs).get(key) for key in keys]
        damaged = bytearray(data)
        for _ in range(1 + below(chance, 8)):
            # Usually hit the page header and its node list, otherwise any byte.
            start = pages.PAGE_BYTES * (2 + below(chance, len(data) // pages.PAGE_BYTES - 2))
            at = start + below(chance, pick(chance, (60, 60, pages.PAGE_BYTES)))
            damaged[at : at + 2] = chance.randbytes(2)
        for value in find(bytes(damaged[: len(data)]), pages.PAGE_BYTES, root, depth, keys):
            assert value is None or value in damaged

    yield run


@contextmanager
def pages_of_files(directory: Path) -> Iterator[Run]:
    """Check that the page check and the scrub run to completion on a corrupt file."""
    with running(StateMachine, directory / "pages") as machine:
        page_corruption.fill(machine)
    environment = Environment(directory / "pages")
    check = page_corruption.Wreck(environment).check
    try:
        yield check
    finally:
        environment.close()


# The journal.


@contextmanager
def journals(directory: Path) -> Iterator[Run]:
    """Fuzz the journal of the Raft log. Startup must replay or reject each batch."""
    limits.journal_bytes = journal.bytes_min = 256 * limits.KIB
    path = directory / "journal"
    path.mkdir()
    environment = Environment(path, checkpointed=True)
    RaftLog(environment, -1).replay()
    ring_bytes = (path / "journal").stat().st_size - journal.page_bytes

    def run(chance: Random) -> None:
        place = environment.read_meta(b"journal")
        assert place is not None
        [epoch] = struct.unpack_from("<Q", place, 24)
        items = b"".join(journal_batches.item(chance) for _ in range(1 + below(chance, 6)))
        if chance.random() < 0.5:
            items = mutate_bytes(chance, items)
        with open(path / "journal", "r+b") as file:
            file.seek(journal.page_bytes)
            size = pick(chance, (None, None, None, chance.getrandbits(pick(chance, (20, 64)))))
            file.write(journal_batches.batch(items, epoch, size).ljust(ring_bytes, b"\0"))
        with suppress(StartError):
            log = RaftLog(environment, -1)
            log.replay()
            log.states()

    yield run
    environment.close()


TARGETS = {
    "http2": http2,
    "http1": rest_requests.http1,
    "rest": rest_requests.rest,
    "range": ranges,
    "write": native_writes,
    "txn": transactions,
    "command": commands,
    "json": json_bodies,
    "raft": raft_messages,
    "snappy": snappy,
    "kafka-batch": kafka_batches,
    "avro": decoding.avro,
    "decoding": decoding.records,
    "lookup": pages_of_keys,
    "pages": pages_of_files,
    "journal": journals,
    "compressed": compressed.records,
    "heads": file_headers.heads,
    "peer": peers.conversations,
    "piece": chunks,
    "backup": backups,
    "changes": changes.changes,
    "replicated": replicated.commands,
    "authorization": acl.headers,
    "files": config_files.files,
    "load": imports.files,
    "keys": reads_of_keys,
    "client": client.conversations,
    "answers": client.responses,
    "etcd-command": etcd_commands.commands,
    "etcd-call": etcd_requests.calls,
    "etcd-read": etcd_requests.reads,
    "etcd-watch": etcd_watches.watches,
    "etcd-json": etcd_json.bodies,
}
