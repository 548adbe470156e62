"""The requests of bench.load.rest, and the checks of their responses."""

import json
import ssl
from base64 import b64encode
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPSConnection
from urllib.parse import urlsplit

import grpc

from bench.load import h2load
from bench.load.pairs import TABLE, Family
from bench.load.servers import Target
from regatta.pb.regatta_pb2 import PutRequest, PutResponse, RangeRequest, RangeResponse
from testing.daemon import CHANNEL_OPTIONS
from testing.h2peer import frame
from testing.program import ProgramError
from testing.waiting import TIMEOUT_S

FAMILY = Family(b"key-", 1, 100)
KEY, VALUE = FAMILY.key(0), FAMILY.value(0)
KEY_PATH = f"/v1/tables/{TABLE.decode()}/keys/{KEY.decode()}"
GRPC_TYPE, JSON_TYPE, RAW_TYPE = "application/grpc", "application/json", "application/octet-stream"
HTTP1, HTTP2 = "HTTP/1.1", "HTTP/2"
ALPN = {HTTP1: "http/1.1", HTTP2: "h2"}
CIPHER = "TLS_AES_128_GCM_SHA256"


@dataclass(frozen=True)
class Request:
    """An HTTP or gRPC request."""

    method: str
    path: str
    is_right: Callable[[bytes], bool]  # takes the body of a response
    body: bytes | None = None  # for gRPC, without the prefix
    content_type: str = JSON_TYPE

    @property
    def is_grpc(self) -> bool:
        """Whether this is a gRPC call."""
        return self.content_type == GRPC_TYPE

    @property
    def title(self) -> str:
        """The request's name in the results."""
        if self.is_grpc:
            return f"gRPC {self.path.rpartition('/')[2]}"
        return f"{self.method} {self.path.replace(KEY_PATH, '/v1/tables/T/keys/K')}"

    def send(self, target: Target) -> bytes:
        """Send the request once, and return the response body. Raises ProgramError if wrong."""
        body = self._send_grpc(target) if self.is_grpc else self._send_http(target)
        try:
            is_right = self.is_right(body)
        except (ValueError, LookupError):
            is_right = False
        if not is_right:
            raise ProgramError(f"{target.name}: {self.title}: wrong response: {body!r}")
        return body

    def load(self, target: Target, protocol: str, count: int) -> h2load.Load:
        """Return the load that expects *count* responses of the size of a checked one."""
        body, response = self.body, self.send(target)
        # A server whose OpenSSL prefers another group would need many times as long to connect.
        options = [f"--tls13-ciphers={CIPHER}", "--groups=X25519"]
        options += ["--h1"] if protocol == HTTP1 else []
        if self.is_grpc:
            body, response = frame(body or b""), frame(response)
            options += h2load.GRPC_OPTIONS
        elif body is not None:
            options += ["-H", f":method: {self.method}", "-H", f"content-type: {self.content_type}"]
        expected_output = (
            "TLS Protocol: TLSv1.3\n",
            f"Cipher: {CIPHER}\n",
            f"Application protocol: {ALPN[protocol]}\n",
            f"status codes: {count} 2xx,",
        )
        return h2load.Load(self.path, body, options, len(response), expected_output)

    def _send_grpc(self, target: Target) -> bytes:
        with open(target.certificate, "rb") as file:
            credentials = grpc.ssl_channel_credentials(file.read())
        address = urlsplit(target.url).netloc
        with grpc.secure_channel(address, credentials, CHANNEL_OPTIONS) as channel:
            call: grpc.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(self.path)
            return call(self.body or b"", timeout=TIMEOUT_S)

    def _send_http(self, target: Target) -> bytes:
        context = ssl.create_default_context(cafile=target.certificate)
        address = urlsplit(target.url).netloc
        headers = {} if self.body is None else {"content-type": self.content_type}
        with closing(HTTPSConnection(address, timeout=TIMEOUT_S, context=context)) as connection:
            connection.request(self.method, self.path, self.body, headers)
            response = connection.getresponse()
            body = response.read()
        if response.status != 200:
            raise ProgramError(f"{target.name}: {self.title}: status {response.status}: {body!r}")
        return body


def json_body(**fields: bytes | str | int) -> bytes:
    """Return compact JSON, with bytes as base64."""
    text = json.dumps(fields, separators=(",", ":"), default=lambda data: b64encode(data).decode())
    return text.encode()


def has_value(body: bytes) -> bool:
    """Return whether a JSON range response has exactly the stored value."""
    return [record["value"] for record in json.loads(body)["kvs"]] == [b64encode(VALUE).decode()]


def has_revision(body: bytes) -> bool:
    """Return whether a JSON put response has a revision."""
    return int(json.loads(body)["header"]["revision"]) > 0


GRPC_RANGE = Request(
    "POST",
    h2load.PATH,
    lambda body: [record.value for record in RangeResponse.FromString(body).kvs] == [VALUE],
    RangeRequest(table=TABLE, key=KEY).SerializeToString(),
    GRPC_TYPE,
)
GRPC_PUT = Request(
    "POST",
    "/regatta.v1.KV/Put",
    lambda body: PutResponse.FromString(body).header.revision > 0,
    PutRequest(table=TABLE, key=KEY, value=VALUE).SerializeToString(),
    GRPC_TYPE,
)
POST_RANGE = Request("POST", "/v1/kv/range", has_value, json_body(table=TABLE, key=KEY))
POST_PUT = Request("POST", "/v1/kv/put", has_revision, json_body(table=TABLE, key=KEY, value=VALUE))
GET = Request("GET", KEY_PATH, lambda body: body == VALUE)
PUT = Request("PUT", KEY_PATH, has_revision, VALUE, RAW_TYPE)
ETCD_RANGE = Request("POST", "/v3/kv/range", has_value, json_body(key=KEY, serializable=True))
ETCD_PUT = Request("POST", "/v3/kv/put", has_revision, json_body(key=KEY, value=VALUE))

# Responses are checked by size, and contain revisions. From here on, 700 million revisions have the
# same size both in JSON and as varints.
FIRST_REVISION = 300_000_000
RAISE_REVISION = Request(
    "POST",
    "/v1/tables/raiserevision",
    lambda body: int(json.loads(body)["revision"]) >= FIRST_REVISION,
    json_body(name=TABLE.decode(), above=FIRST_REVISION),
)
