"""Sends requests to S3-compatible storage, retries them, and explains their failures.

boto3 finds the endpoint, the region, the credentials and the retry settings in the standard AWS
variables and files.
"""

import base64
import os
import re
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from copy import copy
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from functools import cache, partial
from typing import Any, NamedTuple, Self, TypeVar

from regatta.base import clock, limits
from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.base.waiting import DOWN_TO_HALF, Backoff
from regatta_client.backup_files import md5
from regatta_client.backup_storage import StorageError

try:
    import boto3
    import botocore.session
    from botocore import exceptions
    from botocore.config import Config
    from botocore.parsers import ResponseParserError
except ImportError:
    raise StartError(
        "backups in S3 need the package boto3", "Install it with `pip install 'regatta-kv[s3]'`."
    ) from None

URL = re.compile(r"s3://([\w.-]{1,255})(?:/(.*))?", re.ASCII | re.DOTALL | re.IGNORECASE)
ENDPOINT = "Check AWS_ENDPOINT_URL, and that the server is running."
REGION = "Set AWS_REGION to the region of the bucket."
# The problem and the remedy for each error code of S3.
CODES = {
    "NoSuchBucket": ("the bucket does not exist", "Create it first."),
    "AccessDenied": (
        "access denied",
        "Check the credentials, and their permissions on the path and on any KMS key.",
    ),
    "InvalidObjectState": (
        "an object is in an archive storage class",
        "Restore the objects of the backup from the archive first.",
    ),
    "InvalidAccessKeyId": ("the access key is unknown", "Check AWS_ACCESS_KEY_ID."),
    "SignatureDoesNotMatch": (
        "the signature was rejected",
        "Check AWS_SECRET_ACCESS_KEY, and that no proxy changes the Host header.",
    ),
    "413": ("the request is too large", "Let the proxy accept request bodies of 64 MiB."),
    "RequestTimeTooSkewed": ("the clock differs from the server's", "Correct the clock."),
    "AuthorizationHeaderMalformed": ("the region is wrong", REGION),
    "PermanentRedirect": ("the region is wrong", REGION),
}
TRANSIENT_STATUSES = 408, 429, 500, 502, 503, 504
TRANSIENT_CODES = "RequestTimeout", "SlowDown", "OperationAborted", "ConditionalRequestConflict"
BROKEN_CONNECTION = (
    exceptions.ConnectionError,
    exceptions.HTTPClientError,
    exceptions.IncompleteReadError,
)
UPLOAD_MARKERS = "KeyMarker", "UploadIdMarker"
DIRECTORY_BUCKET = "--x-s3"  # ends the name of one
connect_timeout_s = 5.0
first_read_timeout_s, read_timeout_s = 10.0, 60.0  # before and after the server has responded
first_pause_s, pause_s_max = 0.1, 5.0  # between two attempts; the pause doubles each time

Result = TypeVar("Result")


class BucketError(StorageError):
    """A request has failed. str() is one line; *remedy* says what to do, and may be empty."""

    def __init__(
        self, problem: str, remedy: str = "", code: str = "", *, is_transient: bool = False
    ) -> None:
        super().__init__(printable(problem))
        self.remedy = remedy
        self.code = code  # S3's error code, or the HTTP status; empty without a response
        self.is_transient = is_transient

    @property
    def is_missing(self) -> bool:
        """Whether the object or the upload does not exist."""
        return self.code in ("NoSuchKey", "NoSuchUpload", "404")


class StoredObject(NamedTuple):
    """An entry of a listing."""

    size: int
    age_s: float  # by the server's clock
    etag: str
    storage_class: str


@dataclass
class Contact:
    """What a command has seen of the server."""

    warn: Callable[[str], None]
    has_responded: bool = False  # until then, a failure may be due to a wrong setting
    has_failed: bool = False  # a request may have taken effect without a response
    warned_s: float = -limits.s3_outage_s_max


class Bucket:
    """The objects under a path of a bucket, by their relative names. Methods raise BucketError."""

    def __init__(
        self,
        url: str,
        warn: Callable[[str], None] = lambda _: None,
        *,
        waits_for_server: bool = True,
    ) -> None:
        """*warn* reports an outage. Raises StartError unless *url* is like s3://bucket/path.

        Without *waits_for_server*, a server that has not responded yet is tried only twice.
        """
        match = URL.fullmatch(url)
        parts = [part for part in (match[2] or "").split("/") if part] if match else []
        if match is None or not url.isprintable() or {".", ".."} & {*parts}:
            problem = f"invalid S3 URL: {printable(url)}"
            raise StartError(problem, "Write it as s3://bucket/path.", usage=True)
        self._name, self._prefix = match[1], "".join(f"{part}/" for part in parts)
        self.contact, self._waits_for_server = Contact(warn), waits_for_server
        self._stopped = threading.Event()

    def __str__(self) -> str:
        return f"s3://{self._name}/{self._prefix}".rstrip("/")

    def until(self, stopped: threading.Event) -> Self:
        """Return the same path, whose requests are no longer retried once *stopped* is set."""
        found = copy(self)
        found._stopped = stopped
        return found

    def without_retries(self) -> Self:
        """Return the same path for cleaning up after a failure, which must not take long."""
        stopped = threading.Event()
        stopped.set()
        return self.until(stopped)

    def call(self, operation: str, name: str, **fields: Any) -> Any:
        """Send a request about one object, and return the response."""
        return self.retried(partial(self.call_once, operation, name, **fields))

    def call_once(self, operation: str, name: str, **fields: Any) -> Any:
        """Do the same as `call`, inside a function that is `retried`."""
        # The only checksum that all servers verify. Directory buckets verify the signed one.
        if "Body" in fields and not self._name.endswith(DIRECTORY_BUCKET):
            fields["ContentMD5"] = base64.b64encode(md5(fields["Body"]).digest()).decode()
        return self._send(operation, Key=self._prefix + name, **fields)

    def _send(self, operation: str, **fields: Any) -> Any:
        is_patient = self.contact.has_responded and not self._stopped.is_set()
        timeout_s = read_timeout_s if is_patient else first_read_timeout_s
        client = client_for(timeout_s, signs_bodies=self._name.endswith(DIRECTORY_BUCKET))
        response = getattr(client, operation)(Bucket=self._name, **fields)
        self.contact.has_responded = True
        self.contact.has_failed |= bool(response["ResponseMetadata"].get("RetryAttempts"))
        return response

    def retried(self, request: Callable[[], Result]) -> Result:
        """Return the result of *request*, which is repeated during an outage of the server.

        If the AWS settings limit the attempts, boto3 makes exactly those instead.
        """
        contact, failed_s = self.contact, None
        backoff = Backoff(first_pause_s, pause_s_max, jitter=DOWN_TO_HALF)
        while True:
            try:
                with self.explained():
                    return request()
            except BucketError as error:
                contact.has_responded |= bool(error.code)
                contact.has_failed |= error.is_transient
                if not error.is_transient or configured_attempts():
                    raise
                now_s = clock.monotonic()
                waits = contact.has_responded or self._waits_for_server
                if failed_s is None:
                    failed_s = now_s
                elif not waits or now_s - failed_s > limits.s3_outage_s_max:
                    raise
                elif now_s - failed_s > 1 and now_s - contact.warned_s > limits.s3_outage_s_max:
                    contact.warned_s = now_s
                    contact.warn(f"{error}; retrying for {limits.s3_outage_s_max:.0f} s")
                if self._stopped.wait(backoff.next_s()):
                    raise

    def read(self, name: str, bytes_max: int) -> tuple[bytes, str] | None:
        """Return an object, cut off after *bytes_max*, and its ETag; None if it does not exist."""

        def download() -> tuple[bytes, str]:
            response = self.call_once("get_object", name)
            with closing(response["Body"]) as body:
                content = body.read(bytes_max) + body.read(1)  # which detects an early end
            return content, response.get("ETag", "")

        try:
            return self.retried(download)
        except BucketError as error:
            if error.code == "NoSuchKey":
                return None
            raise

    def children(self) -> list[str]:
        """Return the names directly under the path. Those of folders end with a slash."""
        return [
            key.removeprefix(self._prefix)
            for page in self._object_pages("")
            for key in (
                *(entry["Prefix"] for entry in page.get("CommonPrefixes", ())),
                *(entry["Key"] for entry in page.get("Contents", ())),
            )
        ]

    def objects(self, folder: str) -> dict[str, StoredObject]:
        """Return the objects in a folder, or directly under the path, by their names in it."""
        found, prefix = {}, f"{folder}/" if folder else ""
        for page in self._object_pages(prefix):
            now_s = server_time_s(page)
            for entry in page.get("Contents", ()):
                name = entry["Key"].removeprefix(self._prefix + prefix)
                age_s = now_s - entry["LastModified"].timestamp()
                found[name] = StoredObject(
                    entry["Size"], age_s, entry.get("ETag", ""), entry.get("StorageClass", "")
                )
        return found

    def uploads(self, folder: str, names: Iterable[str]) -> set[tuple[str, str]]:
        """Return the name in a folder and the id of each unfinished multipart upload.

        MinIO lists only the uploads of a whole key, so the expected *names* are looked up, too.
        """
        prefix = f"{self._prefix}{folder}/"
        keys = [] if self._name.endswith(DIRECTORY_BUCKET) else [prefix + name for name in names]
        return {
            (entry["Key"].removeprefix(prefix), entry["UploadId"])
            for key in (prefix, *keys)
            for page in self._pages("list_multipart_uploads", UPLOAD_MARKERS, Prefix=key)
            for entry in page.get("Uploads", ())
        }

    def _object_pages(self, prefix: str) -> Iterator[Any]:
        fields = {"Prefix": self._prefix + prefix, "Delimiter": "/"}
        return self._pages("list_objects_v2", ("ContinuationToken",), **fields)

    def _pages(self, operation: str, markers: tuple[str, ...], **fields: str) -> Iterator[Any]:
        while True:
            page = self.retried(partial(self._send, operation, **fields))
            following = {name: page[f"Next{name}"] for name in markers if page.get(f"Next{name}")}
            is_stuck = page.get("IsTruncated") and fields | following == fields
            if is_stuck or "IsTruncated" not in page:  # boto3 takes any XML for an empty listing
                raise BucketError(f"{self}: the server does not speak S3", ENDPOINT)
            yield page
            if not page["IsTruncated"]:
                return
            fields |= following

    @contextmanager
    def explained(self) -> Iterator[None]:
        """Convert the errors of boto3 to BucketError."""
        try:
            yield
        except exceptions.ClientError as error:
            details = error.response.get("Error", {})
            status = error.response["ResponseMetadata"]["HTTPStatusCode"]
            code = str(details.get("Code") or status)
            unknown = f"{code} {details.get('Message') or ''}".strip()[:200]
            problem, remedy = CODES.get(code, (unknown, ENDPOINT if code.isdigit() else ""))
            raise BucketError(
                *(f"{self}: {problem} ({error.operation_name})", remedy, code),
                is_transient=status in TRANSIENT_STATUSES or code in TRANSIENT_CODES,
            ) from None
        except BucketError:
            raise
        except Exception as error:  # boto3 also passes on the errors of its libraries
            problem, remedy = explain(error)
            is_transient = isinstance(error, BROKEN_CONNECTION)
            if isinstance(error, exceptions.SSLError) and not self.contact.has_responded:
                is_transient = False  # the scheme or the CA is wrong
            raise BucketError(f"{self}: {problem}", remedy, is_transient=is_transient) from None


def explain(error: Exception) -> tuple[str, str]:
    """Return the problem and the remedy for a request that has no response in S3's format."""
    details = getattr(error, "kwargs", {})
    server = "/".join(str(details.get("endpoint_url")).split("/")[:3])
    if isinstance(error, exceptions.NoCredentialsError | exceptions.PartialCredentialsError):
        remedy = "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE."
        return "no credentials were found", remedy
    if isinstance(error, exceptions.SSLError):
        remedy = "Check the scheme in AWS_ENDPOINT_URL, and the CA file in AWS_CA_BUNDLE."
        return f"TLS failed with {server}: {details['error']}", remedy
    if isinstance(error, exceptions.EndpointConnectionError | exceptions.ConnectTimeoutError):
        return f"cannot connect to {server}", ENDPOINT
    if isinstance(error, exceptions.ReadTimeoutError | exceptions.ConnectionClosedError):
        return f"no response from {server}", ENDPOINT
    if isinstance(error, ResponseParserError):
        return "the server does not speak S3", ENDPOINT
    return " ".join(str(error).split())[:200], ""


def server_time_s(response: Any) -> float:
    """Return the time of a response by the server's clock, or else by the local one."""
    try:
        date = response["ResponseMetadata"]["HTTPHeaders"]["date"]
        return parsedate_to_datetime(date).timestamp()
    except (KeyError, ValueError):
        return clock.unix_time()


def configured_attempts() -> int | None:
    """Return the number of attempts in AWS_MAX_ATTEMPTS or the AWS configuration file, if any."""
    try:
        attempts: int | None = botocore.session.Session().get_config_variable("max_attempts")
    except ValueError:
        problem = "AWS_MAX_ATTEMPTS, or max_attempts in the AWS configuration, is not a number"
        raise BucketError(problem, "Correct or remove it.") from None
    return attempts


@cache
def client_for(timeout_s: float, *, signs_bodies: bool) -> Any:
    """Return a client. With a custom endpoint, it puts the bucket into the path, not the host."""
    config = Config(
        connect_timeout=connect_timeout_s,
        read_timeout=timeout_s,
        retries={"total_max_attempts": configured_attempts() or 1},
        # Many servers reject the checksum trailers that are the default, or store them as data.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
        s3={"payload_signing_enabled": True} if signs_bodies else None,
    )
    region = os.environ.get("AWS_REGION") or None  # boto3 reads only AWS_DEFAULT_REGION
    return shared_session().client("s3", region_name=region, config=config)


@cache
def shared_session() -> Any:
    """Return the session of all clients, so that they fetch their credentials only once."""
    return boto3.Session(botocore_session=PartialChainSession())


class PartialChainSession(botocore.session.Session):  # type: ignore[misc]
    """Makes an intermediate CA in AWS_CA_BUNDLE a trust anchor; botocore has no such setting."""

    def create_client(self, *arguments: Any, **options: Any) -> Any:
        """Return a client for S3, or for a service that provides credentials, such as STS."""
        client = super().create_client(*arguments, **options)
        http = client._endpoint.http_session
        context = http._manager.connection_pool_kw["ssl_context"]
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        http._get_ssl_context = lambda: context  # for connections through a proxy
        return client
