"""Every method and error as seen by grpcio and grpcurl. `make clients` prints them all."""

import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest
from google.protobuf import descriptor_pool
from google.protobuf.json_format import MessageToJson
from google.protobuf.message_factory import GetMessageClass

from regatta.base.errors import Reason
from regatta.pb import regatta_pb2 as pb
from testing.daemon import KV, Certificate, Daemon
from testing.error_info import error_info
from testing.prerequisites import grpcurl_path
from testing.waiting import TIMEOUT_S
from tests.integration.other_clients.contract import CASES, FINE, TABLE, TOKEN, Case

STREAM_S = 1.0  # the timeout of the first attempt at a long-lived stream
shown_bytes_max = 300  # of a request or a response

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
    """Return whether the case is a long-lived stream, which only the client ends."""
    return case.method == "Watch/Watch"


def by_grpcio(node: Daemon, case: Case) -> tuple[str, str]:
    """Run a case with grpcio."""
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
            response = call(request, timeout=TIMEOUT_S, metadata=case.metadata)
            if method.server_streaming:
                assert next(response) if is_endless(case) else list(response)
        except grpc.RpcError as error:
            info = error_info(error)
            assert info.reason in Reason.__members__, case.what
            # These first create a table or the cluster's id.
            if case.method not in ("Maintenance/Restore", "Maintenance/Promote"):
                assert info.metadata["outcome"] == "NOT_APPLIED", case.what
            return error.code().name, error.details()
    return "OK", ""


def sent(as_stream: bool) -> str:
    """Return gRPC's term for a single message or a stream of messages."""
    return "stream" if as_stream else "unary"


def by_grpcurl(node: Daemon, case: Case) -> tuple[str, str]:
    """Run a case with grpcurl, which knows the API only through reflection."""
    if is_endless(case) and case.outcome == FINE and run_grpcurl(node, case, STREAM_S).stdout:
        return "OK", ""
    done = run_grpcurl(node, case, TIMEOUT_S)
    if done.returncode == 0 or (is_endless(case) and done.stdout):
        return "OK", ""
    code = done.stderr.partition("Code: ")[2].partition("\n")[0]
    text = done.stderr.partition("Message: ")[2].partition("\n")[0]
    return next(known.name for known in grpc.StatusCode if named(known) == code), text


def run_grpcurl(node: Daemon, case: Case, timeout_s: float) -> subprocess.CompletedProcess[str]:
    """Run grpcurl for a case, and print the command and its output."""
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
    """Return Go's name for a status code, such as NotFound."""
    return code.name.title().replace("_", "")


def shortened(text: str) -> str:
    """Truncate a text for display."""
    is_short = len(text) <= shown_bytes_max
    return text.rstrip() if is_short else f"{text[:shown_bytes_max]}... ({len(text)} bytes)"


@pytest.mark.parametrize("service", ["KV", "Watch", "History", "Tables", "Cluster", "Maintenance"])
def test_every_method_has_successful_case(service: str) -> None:
    methods = pb.DESCRIPTOR.services_by_name[service].methods
    fine = {case.method for case in CASES if case.outcome == FINE}
    fine |= {
        f"Maintenance/{name}"
        for name in ("Hold", "ReleaseNet", "Promote", "Switchover", "Divergence", "Rewind", "Adopt")
    }  # these succeed only in a follower cluster: see tests/integration/replication
    needs_broker = {"Tables/Refill"}  # see tests/integration/kafka/test_decoded_topics.py
    assert {f"{service}/{method.name}" for method in methods} - needs_broker <= fine


@pytest.mark.parametrize("call", [by_grpcio, by_grpcurl])
@pytest.mark.long
def test_every_case_returns_expected_status(node: Daemon, call: Call) -> None:
    wrong = []
    for case in CASES:
        code, text = call(node, case)
        is_right = code == case.outcome[0] and text.startswith(case.outcome[1])
        line = f"{case.method:<20} {case.what:<30} {' '.join(case.outcome):<60.60} {code} {text}"
        print(line if is_right else f"{line}  <-- WRONG")
        wrong += [] if is_right else [line]
    assert not wrong, "\n".join(wrong)
