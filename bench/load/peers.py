"""The other stores that Regatta is compared with, each in its fastest ordinary configuration."""

import urllib.request
from pathlib import Path
from ssl import create_default_context

import grpc

from bench.load import pairs
from regatta.pb.regatta_pb2 import CreateTableRequest, CreateTableResponse, RangeRequest
from testing.daemon import KV, Certificate, Server, free_port, unary
from testing.program import ProgramError
from testing.waiting import wait_until


class EtcdNode(Server):
    """An etcd node with TLS.

    HTTP has its own port, because etcd serves gRPC much faster on a port without it.
    """

    scheme = "etcd+https"

    def __init__(self, directory: Path, certificate: Certificate, program: Path) -> None:
        super().__init__(directory, certificate)
        self.program, self.peer_port, self.http_port = program, free_port(), free_port()
        self.members = self.member  # of its cluster, separated by commas

    @property
    def member(self) -> str:
        """The node's name and its URL for peers."""
        return f"n{self.peer_port}=http://127.0.0.1:{self.peer_port}"

    def command(self) -> list[str]:
        """Return the node's command line."""
        client, peer = f"https://127.0.0.1:{self.port}", f"http://127.0.0.1:{self.peer_port}"
        return [
            *(str(self.program), f"--name=n{self.peer_port}", f"--data-dir={self.directory}/data"),
            *(f"--listen-client-urls={client}", f"--advertise-client-urls={client}"),
            f"--listen-client-http-urls=https://127.0.0.1:{self.http_port}",
            *(f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"),
            f"--initial-cluster={self.members}",
            f"--cert-file={self.certificate.certificate_path}",
            *(f"--key-file={self.certificate.key_path}", "--log-level=error"),
        ]

    def leads(self) -> bool:
        """Return whether the node is the leader, according to its metrics."""
        context = create_default_context(cafile=str(self.certificate.certificate_path))
        url = f"https://localhost:{self.http_port}/metrics"
        try:
            with urllib.request.urlopen(url, context=context, timeout=5) as response:
                return b"\netcd_server_is_leader 1" in response.read()
        except OSError:
            return False


def go_regatta_command(program: Path, directory: Path, raft_port: int) -> list[str]:
    """Return the command line of a single node of Go Regatta, without the flags of its API."""
    raft = f"127.0.0.1:{raft_port}"  # stored in the directory, so the same at each start
    return [
        *(str(program), "leader", "--log-level=ERROR", "--replication.enabled=false"),
        *(f"--raft.address={raft}", f"--raft.initial-members=1={raft}"),
        f"--memberlist.address=127.0.0.1:{free_port()}",
        f"--rest.address=http://127.0.0.1:{free_port()}",
        f"--raft.node-host-dir={directory}/raft",
        f"--raft.state-machine-dir={directory}/state-machine",
    ]


def has_table(channel: grpc.Channel, table: bytes) -> bool:
    """Return whether a table of Go Regatta can be read. If not, ask for its creation."""
    create = unary(channel, "regatta.v1.Tables", "Create", CreateTableResponse)
    try:
        KV(channel).range(RangeRequest(table=table, key=b"\1", linearizable=True), timeout=5)
    except grpc.RpcError:
        create.future(CreateTableRequest(name=table.decode()), timeout=5).exception()
        return False
    return True


class GoRegattaNode(Server):
    """A single node of Go Regatta with TLS."""

    scheme = "https"

    def __init__(self, directory: Path, certificate: Certificate, program: Path) -> None:
        super().__init__(directory, certificate)
        self.program, self.raft_port = program, free_port()

    def command(self) -> list[str]:
        """Return the node's command line."""
        return [
            *go_regatta_command(self.program, self.directory, self.raft_port),
            f"--api.address=https://127.0.0.1:{self.port}",
            f"--api.cert-filename={self.certificate.certificate_path}",
            f"--api.key-filename={self.certificate.key_path}",
        ]

    def wait_until_serving(self) -> None:
        """Wait until the benchmark's table can be read. Raises ProgramError if the node exits."""

        def is_serving() -> bool:
            with self.channel() as channel:
                return has_table(channel, pairs.TABLE)

        wait_until(lambda: not self.is_running() or is_serving(), lambda: self.stderr)
        if not self.is_running():
            raise ProgramError(f"{self.program} exited while starting:\n{self.stderr}")


PEERS = {"etcd": EtcdNode, "go-regatta": GoRegattaNode}
