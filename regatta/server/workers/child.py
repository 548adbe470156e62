"""A program that the node starts, and whose output its event loop reads."""

import asyncio
import subprocess
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Self


class Child:
    """A running program.

    uvloop would fork the node for it and run Python in the fork. That may wait there for ever, and
    the node for it, since threads such as those of Kafka's client are missing in the fork.
    """

    def __init__(self, process: subprocess.Popen[bytes], output: asyncio.StreamReader) -> None:
        self._process = process
        self.output = output
        self.send_signal = process.send_signal

    @classmethod
    async def start(
        cls, command: Sequence[str], descriptors: Collection[int], variables: Mapping[str, str]
    ) -> Self:
        """Start a program that inherits *descriptors*. Raises OSError."""
        process = await asyncio.to_thread(
            subprocess.Popen,
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            pass_fds=descriptors,
            # Ctrl-C in a terminal must only reach the node, which then stops its processes.
            start_new_session=True,
            env=variables,
        )
        output = asyncio.StreamReader()
        await asyncio.get_running_loop().connect_read_pipe(
            lambda: asyncio.StreamReaderProtocol(output), process.stdout
        )
        return cls(process, output)

    def tell(self, data: bytes) -> None:
        """Write a little to its input, unless it has ended."""
        assert self._process.stdin is not None
        with suppress(OSError):
            self._process.stdin.write(data)
            self._process.stdin.flush()

    async def wait(self) -> int:
        """Return its exit code once it has ended, which must be soon: a thread waits."""
        return await asyncio.to_thread(self._process.wait)

    async def kill(self) -> None:
        """End it at once."""
        self._process.kill()
        await self.wait()
