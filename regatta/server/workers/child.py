"""A child process of the node, whose output the node's event loop reads."""

import asyncio
import subprocess
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Self


class Child:
    """A running child process.

    uvloop's subprocess support would fork the node and run Python in the fork. That can deadlock
    the fork and block the node, since threads such as the Kafka client's are missing in the fork.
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

    def send(self, data: bytes) -> None:
        """Write a small amount of data to its standard input, unless it has exited."""
        assert self._process.stdin is not None
        with suppress(OSError):
            self._process.stdin.write(data)
            self._process.stdin.flush()

    async def wait(self) -> int:
        """Return its exit code. It must exit soon, since a thread is blocked until then."""
        code = await asyncio.to_thread(self._process.wait)
        assert self._process.stdin is not None
        with suppress(OSError):
            self._process.stdin.close()
        return code

    async def kill(self) -> None:
        """Kill the process and wait for it."""
        self._process.kill()
        await self.wait()
