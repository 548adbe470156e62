"""The replay of `regatta backup --verify`, against a dictionary that applies each record."""

import random
from pathlib import Path

import pytest

from regatta.cli.backup_files.replaying import replayed
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import leases
from regatta.tables.backups import snappy_frames
from regatta_client.backup_files import File, md5

KEYS = sorted(
    [b"\0", *(b"%d" % number for number in range(30)), leases.lease_key(7), b"\xff" * 1024]
)


def any_command(draw: random.Random, table: dict[bytes, bytes]) -> Command:
    """Return a random record, and apply it to *table*."""
    key, kind = draw.choice(KEYS), draw.random()
    if kind < 0.6:
        table[key] = draw.randbytes(draw.randrange(3))
        return Command(type=Command.PUT, kv=KeyValue(key=key, value=table[key]))
    if kind < 0.8:
        table.pop(key, None)
        return Command(type=Command.DELETE, kv=KeyValue(key=key))
    if kind < 0.9:
        return Command(type=Command.TOUCH, kv=KeyValue(key=key, deadline_ms=1))
    end = draw.choice(KEYS)
    for other in list(table):
        if key <= other and (end == b"\0" or other < end) and not other.startswith(leases.PREFIX):
            del table[other]
    return Command(type=Command.DELETE, kv=KeyValue(key=key), range_end=end)


def write(path: Path, commands: list[Command]) -> File:
    encoded = [command.SerializeToString() for command in commands]
    records = b"".join(len(one).to_bytes(8, "little") + one for one in encoded)
    content = snappy_frames.stream_identifier + b"".join(snappy_frames.pack(records, 1 << 20))
    path.write_bytes(content)
    return File(path.name, md5(content).hexdigest())


@pytest.mark.parametrize("seed", range(10))
@pytest.mark.quick_cases(2)
def test_replay_equals_applying_each_record(tmp_path: Path, seed: int) -> None:
    draw = random.Random(seed)
    for _ in range(30):
        table, first = {}, []
        for key in sorted(draw.sample(KEYS, draw.randrange(len(KEYS)))):
            table[key] = b"full"
            first.append(Command(type=Command.PUT, kv=KeyValue(key=key, value=b"full")))
            first += [any_command(draw, table) for _ in range(draw.random() < 0.2)]
        files = [write(tmp_path / "0", first)]
        for number in range(1, draw.randrange(4)):
            commands = [any_command(draw, table) for _ in range(draw.randrange(12))]
            files.append(write(tmp_path / f"{number}", commands))
        with replayed(tmp_path, files, lambda _: None) as records:
            assert list(records) == sorted(table.items())


def test_any_damage_is_reported_as_such(tmp_path: Path) -> None:
    draw = random.Random(1)
    file = write(tmp_path / "file", [any_command(draw, {}) for _ in range(20)])
    sound = (tmp_path / "file").read_bytes()
    for at in range(0, len(sound), 3):
        (tmp_path / "file").write_bytes(sound[:at] + bytes([sound[at] ^ 0x55]) + sound[at + 1 :])
        with (
            pytest.raises(ValueError, match="checksum mismatch"),
            replayed(tmp_path, [file], lambda _: None),
        ):
            pass
