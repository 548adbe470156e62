"""Records every state of a mirror with a slow callback, in a file for each process.

Usage: mirror_observer.py DIRECTORY CA ADDRESS...

It forks at each line of its input. A process ends once its mirror has the key `end`.
"""

import json
import os
import sys
import threading
import time
from pathlib import Path

from regatta_client import Client

TABLE = "model"
LABEL_BYTES = 12  # at the start of a value; the rest is padding


def labels(contents) -> dict[str, str]:
    return {key.decode(): value[:LABEL_BYTES].decode().strip() for key, value in contents.items()}


class Observer:
    def __init__(self, directory: Path, table) -> None:
        self.directory = directory
        self.started = threading.Event()
        self.replayed = {}  # from the callbacks alone
        self.mirror = table.mirror(on_change=self.on_change)
        self.replayed |= self.mirror
        self.recorded = {}
        self.started.set()

    def on_change(self, key: bytes, value: bytes | None) -> None:
        self.started.wait()
        if value is None:
            self.replayed.pop(key, None)
        else:
            self.replayed[key] = value
        self.record("callback")
        time.sleep(0.002)

    def record(self, source: str) -> None:
        revision, contents = self.mirror.snapshot()
        if self.recorded.get(source) != (entry := [revision, labels(contents)]):
            self.recorded[source] = entry
            with open(self.directory / f"{os.getpid()}.{source}", "a") as file:
                file.write(json.dumps(entry) + "\n")

    def observe(self) -> None:
        while "end" not in self.mirror:
            self.record("reader")
            time.sleep(0.01)
        self.mirror.wait_for(self.mirror.revision, 120)
        self.record("reader")
        assert self.replayed == self.mirror


def main(directory: str, ca: str, *addresses: str) -> None:
    observer = Observer(Path(directory), Client(addresses, ca=ca).table(TABLE))
    print("started", flush=True)
    children = []
    for _ in sys.stdin:
        children.append(os.fork())
        if children[-1] == 0:
            observer.observe()
            return
    observer.observe()
    assert not any(os.waitpid(child, 0)[1] for child in children)


if __name__ == "__main__":
    main(*sys.argv[1:])
