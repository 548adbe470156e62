"""Each method and each of its errors, as grpcio and grpcurl see them; `make clients` prints all."""

import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest
from google.protobuf import descriptor_pool
from google.protobuf.json_format import MessageToJson
from google.protobuf.message_factory import GetMessageClass

from regatta.pb import regatta_pb2 as pb
from testing.daemon import KV, Certificate, Daemon
from testing.prerequisites import grpcurl_path
from testing.waiting import TIMEOUT_S
from tests.integration.other_clients.contract import CASES, FINE, TABLE, TOKEN, Case

STREAM_S = 1.0  # at the first try, for a stream that only the client ends
shown_bytes_max = 300  # of a request or an answer

Call = Callable[[Daemon, Case], tuple[str, str]]


@pytest.fixture
def node(tmp_path: Path, certificate: Certificate) -> Iterator[Daemon]:
    tokens = f"--tables.token={TOKEN}", f"--maintenance.token={TOKEN}"
    with Daemon(tmp_path, certificate, "--api.reflection-api", *tokens) as daemon:
        with daemon.channel() as channel:
            KV(channel).put(
                pb.PutRequest(table=TABLE, key=b"key", value=b"value"), timeout=TIMEOUT_S
            )
        yield daemon


def is_endless(case: Case) -> bool:
    """Tell whether only the client ends such a call."""
    return case.method == "Watch/Watch"


def by_grpcio(node: Daemon, case: Case) -> tuple[str, str]:
    """Call a node with Python's library."""
    name = f"{case.package}.{case.method}"
    method: Any = descriptor_pool.Default().FindMethodByName(name.replace("/", "."))
    request: Any = iter([case.request, *case.later]) if method.client_streaming else case.request
    kind = f"{sent(method.client_streaming)}_{sent(method.server_streaming)}"
    with node.channel() as channel:
        call = getattr(channel, kind)(
            f"/{name}",
            request_serializer=lambda message: message.SerializeToString(),
            response_deserializer=GetMessageClass(method.output_type).FromString,
        )
        try:
            answer = call(request, timeout=TIMEOUT_S, metadata=case.metadata)
            if method.server_streaming:
                assert next(answer) if is_endless(case) else list(answer)
        except grpc.RpcError as error:
            return error.code().name, error.details()
    return "OK", ""


def sent(as_stream: bool) -> str:
    """Return what gRPC calls one message, or several."""
    return "stream" if as_stream else "unary"


def by_grpcurl(node: Daemon, case: Case) -> tuple[str, str]:
    """Call a node with grpcurl, which knows no more than reflection tells."""
    if is_endless(case) and case.outcome == FINE and run_grpcurl(node, case, STREAM_S).stdout:
        return "OK", ""
    done = run_grpcurl(node, case, TIMEOUT_S)
    if done.returncode == 0 or (is_endless(case) and done.stdout):
        return "OK", ""
    code = done.stderr.partition("Code: ")[2].partition("\n")[0]
    text = done.stderr.partition("Message: ")[2].partition("\n")[0]
    return next(known.name for known in grpc.StatusCode if named(known) == code), text


def run_grpcurl(node: Daemon, case: Case, timeout_s: float) -> subprocess.CompletedProcess[str]:
    """Run grpcurl for a case, and print what one sees."""
    headers = [word for name, value in case.metadata for word in ("-H", f"{name}: {value}")]
    command = [
        *("grpcurl", "-cacert", str(node.certificate.certificate_path), *headers),
        *("-max-time", str(timeout_s), "-d", "@"),
        *(f"localhost:{node.port}", f"{case.package}.{case.method}"),
    ]
    request = "".join(MessageToJson(one, indent=None) for one in (case.request, *case.later))
    done = subprocess.run(
        command,
        executable=grpcurl_path(),
        input=request,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    said = done.stdout + done.stderr
    print(f"\n$ {' '.join(command)} <<<'{shortened(request)}'\n{shortened(said)}")
    return done


def named(code: grpc.StatusCode) -> str:
    """Return a code as Go calls it, such as NotFound."""
    return code.name.title().replace("_", "")


def shortened(text: str) -> str:
    """Return a text that people may want to read."""
    is_short = len(text) <= shown_bytes_max
    return text.rstrip() if is_short else f"{text[:shown_bytes_max]}... ({len(text)} bytes)"


@pytest.mark.parametrize("service", ["KV", "Watch", "Tables", "Cluster", "Maintenance"])
def test_each_method_has_a_call_that_is_fine(service: str) -> None:
    methods = pb.DESCRIPTOR.services_by_name[service].methods
    fine = {case.method for case in CASES if case.outcome == FINE}
    fine |= {
        "Maintenance/Hold",
        "Maintenance/Promote",
    }  # only at a follower: see tests/integration/replication
    assert {f"{service}/{method.name}" for method in methods} <= fine


@pytest.mark.parametrize("call", [by_grpcio, by_grpcurl])
@pytest.mark.long
def test_every_call_ends_as_clients_expect(node: Daemon, call: Call) -> None:
    wrong = []
    for case in CASES:
        code, text = call(node, case)
        is_right = code == case.outcome[0] and text.startswith(case.outcome[1])
        line = f"{case.method:<20} {case.what:<30} {' '.join(case.outcome):<60.60} {code} {text}"
        print(line if is_right else f"{line}  <-- WRONG")
        wrong += [] if is_right else [line]
    assert not wrong, "\n".join(wrong)
