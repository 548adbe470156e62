"""Concurrent writes and reads on a disk whose syncs take 250 ms."""

import threading
import time
from collections.abc import Callable

from tests.faults.disk.faults import OK, Client, DiskDaemon


def write_with_slow_syncs(
    daemon: DiskDaemon, strace: Callable[..., tuple[str, ...]]
) -> tuple[Client, list[float], list[float]]:
    """Return a client with all writes, and the latencies of 20 writes and of concurrent reads."""
    daemon.command_prefix = strace("fdatasync:delay_enter=250000")
    daemon.start()
    client = Client(daemon)
    assert client.put(b"key", b"value") == OK
    writers = [Client(daemon) for _ in range(20)]
    done_after_s: list[float] = []

    def write(writer: Client, number: int) -> None:
        began_s = time.monotonic()
        if writer.put(b"%d" % number, b"value") == OK:
            done_after_s.append(time.monotonic() - began_s)

    threads = [
        threading.Thread(target=write, args=(writer, number))
        for number, writer in enumerate(writers)
    ]
    for thread in threads:
        thread.start()
    reads_s: list[float] = []
    while any(thread.is_alive() for thread in threads):
        began_s = time.monotonic()
        assert client.get(b"key") == b"value"
        reads_s.append(time.monotonic() - began_s)
        time.sleep(0.005)
    assert len(done_after_s) == 20
    for writer in writers:
        client.acknowledged |= writer.acknowledged
        writer.close()
    return client, done_after_s, reads_s
