"""Runs the real nodes and commands as virtual processes. `kernel` must be installed first."""

import asyncio
import errno
import io
import logging
import signal
import socket
from collections.abc import Callable, Coroutine, Iterable, Sequence
from typing import Any

from regatta.base.errors import StartError
from regatta.cli import main
from regatta.cli.arguments.node_settings import gather
from regatta.config import FLAGS
from regatta.node import serve
from regatta.server.net import listener
from regatta.storage import _env
from regatta.storage._page_cache import simulate_misses
from tests.faults.system.machines import CLIENTS, Exit, Machines, Port, Route
from tests.faults.system.observer import observe_recoveries
from tests.faults.system.states import Sighting
from tests.faults.system.virtual import channels, disks, kafka, ordered_sets, threads
from tests.faults.system.virtual.network import LOOPBACK, Network
from tests.faults.system.virtual.scheduler import Process, Scheduler

FIRST_PORT = 10_000


class ConnectedProcess(Process):
    """A process with threads and a network."""

    network: Network

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> asyncio.Future:
        return threads.run_in_thread(self, func, *args)

    async def getaddrinfo(self, host: Any, port: Any, **_: Any) -> list:
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (host, port))]

    async def create_connection(self, factory: Any, host: str, port: int, **_: Any) -> Any:
        return await self.network.connect(self, factory, port)

    async def create_server(self, factory: Any, *, sock: Any, **_: Any) -> Any:
        return sock.serve(factory)


class LogHandler(logging.Handler):
    """Traces the log of all nodes. A line with a stack trace counts as a crash."""

    def __init__(self, scheduler: Scheduler, trace: Callable[[str], None]) -> None:
        super().__init__()
        self._scheduler, self._trace = scheduler, trace

    def emit(self, record: logging.LogRecord) -> None:
        process = self._scheduler.current
        self._trace(f"    {process.host} {record.levelname} {record.getMessage()}")
        if record.exc_info:
            process.crash(record.getMessage(), record.exc_info[1])


def acceptor(listening: Any, _tls: None, slots: Any, _: Any, make_connection: Any) -> Any:
    return listening.serve(lambda: make_connection(slots.admit(LOOPBACK, lambda: None)))


class VirtualMachines(Machines):
    def __init__(self, scheduler: Scheduler, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._scheduler, self._network = scheduler, Network()
        self._nodes: dict[str, Process] = {}
        self._processes: list[Process] = []  # also the dead ones
        self._broker = kafka.install(scheduler)
        channels.install(self.trace)
        ordered_sets.install()
        disks.install(scheduler, self._report)
        simulate_misses(self.miss_share)
        observe_recoveries(self._report)
        _env.MAP_BYTES = 1 << 30  # killed nodes keep their address space
        listener.Acceptor = acceptor
        listener.bind_one = lambda _, address, **__: self._network.bind(
            scheduler.current, address[1]
        )
        socket.create_connection = self._probe
        logging.basicConfig(level=logging.INFO, handlers=[LogHandler(scheduler, self.trace)])

    def run(self, scenario: Coroutine) -> Any:
        """Run a coroutine on the host of the clients."""
        return self._scheduler.run(self._process(CLIENTS).create_task(scenario))

    def _process(self, host: str) -> Process:
        process = ConnectedProcess(self._scheduler, host, self.on_crash)
        process.network = self._network
        self._processes.append(process)
        return process

    def _report(self, sighting: Sighting) -> None:
        self.on_sighting(self._scheduler.current.host, sighting)

    def _probe(self, address: tuple[str, int], *_: object, **__: object) -> io.BytesIO:
        if not self._network.is_listening(address[1]):
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        return io.BytesIO()

    def open_port(self, host: str) -> Port:
        port = FIRST_PORT + len(self._network.hosts)
        self._network.hosts[port] = host
        return Port(f"{LOOPBACK}:{port}", f"{LOOPBACK}:{port}")

    def launch(self, host: str, flags: Sequence[str], release: str = "") -> None:
        async def run() -> None:
            settings, _ = gather(FLAGS.read(flags)[0], {})
            try:
                await serve.serve(settings, logging.getLogger("regatta"))
            except StartError as error:
                self.trace(f"    {host} cannot start: {error}")
            process.kill()

        assert not release, "releases need real daemons"
        process = self._nodes[host] = self._process(host)
        process.create_task(run())

    def is_running(self, host: str) -> bool:
        return host in self._nodes and not self._nodes[host].is_dead

    def send_signal(self, host: str, number: int) -> None:
        if not self.is_running(host):
            return
        process = self._nodes[host]
        if number == signal.SIGSTOP:
            process.is_paused = True
        elif number == signal.SIGCONT:
            process.resume()
        elif number in process.signal_handlers:
            process.call_soon(*process.signal_handlers.pop(number))
        else:
            process.kill()

    def collect_sightings(self) -> None:
        """Do nothing: each state is reported as soon as it exists."""

    async def command(self, arguments: Sequence[str], host: str = CLIENTS) -> Exit:
        process, ended = self._process(host), asyncio.get_running_loop().create_future()
        threads.GreenThread(process, lambda: ended.set_result(main.main(arguments)))
        try:
            code = await asyncio.shield(ended)
        finally:
            process.kill()
        return Exit(
            code, *(one.buffer.getvalue().decode() for one in (process.stdout, process.stderr))
        )

    def block(self, routes: Iterable[Route]) -> None:
        self._network.block(routes)

    def reset(self, routes: Iterable[Route]) -> None:
        self._network.reset(routes)

    def brokers(self) -> str:
        return f"{LOOPBACK}:9092"

    async def produce(self, partition: int, key: bytes, value: bytes | None) -> None:
        self._broker.append(partition, key, value)

    def close(self) -> None:
        """Do nothing: the virtual processes end with the real one."""
