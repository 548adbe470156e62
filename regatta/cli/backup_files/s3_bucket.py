"""Sends requests to S3-compatible storage, and explains their failures.

boto3 finds the endpoint, the region and the credentials in the standard AWS variables and files.
"""

import base64
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from copy import copy
from email.utils import parsedate_to_datetime
from functools import cache
from typing import Any, NamedTuple, Self

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta_client.backup_files import md5

try:
    import boto3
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
    "AccessDenied": ("access denied", "Check the credentials, and their permissions on the path."),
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
connect_timeout_s = 5.0
# The read timeout and the number of attempts. A wrong setting should be reported quickly, but a
# transfer that has begun should outlast a restart of the server.
QUICK, PATIENT = (10.0, 2), (60.0, 6)


class BucketError(OSError):
    """A request has failed. str() is one line; *remedy* says what to do, and may be empty."""

    def __init__(self, problem: str, remedy: str = "", *, is_missing: bool = False) -> None:
        super().__init__(printable(problem))
        self.remedy = remedy
        self.is_missing = is_missing  # the object does not exist


class StoredObject(NamedTuple):
    """An entry of a listing."""

    size: int
    age_s: float  # by the server's clock


class Bucket:
    """The objects under a path of a bucket, by their relative names. Methods raise BucketError."""

    def __init__(self, url: str) -> None:
        """Raise StartError if *url* is not of the form s3://bucket/path."""
        match = URL.fullmatch(url)
        parts = [part for part in (match[2] or "").split("/") if part] if match else []
        if match is None or not url.isprintable() or {".", ".."} & {*parts}:
            problem = f"invalid S3 URL: {printable(url)}"
            raise StartError(problem, "Write it as s3://bucket/path.", usage=True)
        self._name, self._prefix = match[1], "".join(f"{part}/" for part in parts)
        self._patience = QUICK

    def __str__(self) -> str:
        return f"s3://{self._name}/{self._prefix}".rstrip("/")

    def patient(self) -> Self:
        """Return the same path, with more time and more attempts for each request."""
        found = copy(self)
        found._patience = PATIENT
        return found

    def call(self, operation: str, name: str, **fields: Any) -> Any:
        """Send a request about one object, and return the response."""
        if "Body" in fields:  # the only checksum that all servers verify
            fields["ContentMD5"] = base64.b64encode(md5(fields["Body"]).digest()).decode()
        with self.explained():
            method = getattr(client_for(*self._patience), operation)
            return method(Bucket=self._name, Key=self._prefix + name, **fields)

    def children(self) -> list[str]:
        """Return the names directly under the path. Those of folders end with a slash."""
        return [
            key.removeprefix(self._prefix)
            for page in self._pages("list_objects_v2", "", Delimiter="/")
            for key in (
                *(one["Prefix"] for one in page.get("CommonPrefixes", ())),
                *(one["Key"] for one in page.get("Contents", ())),
            )
        ]

    def objects(self, folder: str) -> dict[str, StoredObject]:
        """Return the objects in a folder, or directly under the path, by their names in it."""
        found, prefix = {}, f"{folder}/" if folder else ""
        for page in self._pages("list_objects_v2", prefix, Delimiter="/"):
            now_s = server_time_s(page)
            for one in page.get("Contents", ()):
                name = one["Key"].removeprefix(self._prefix + prefix)
                found[name] = StoredObject(one["Size"], now_s - one["LastModified"].timestamp())
        return found

    def uploads(self, folder: str) -> list[tuple[str, str]]:
        """Return the name in a folder and the id of each unfinished multipart upload."""
        return [
            (one["Key"].removeprefix(f"{self._prefix}{folder}/"), one["UploadId"])
            for page in self._pages("list_multipart_uploads", f"{folder}/")
            for one in page.get("Uploads", ())
        ]

    def _pages(self, operation: str, prefix: str, **fields: str) -> Iterator[Any]:
        with self.explained():
            pages = client_for(*self._patience).get_paginator(operation)
            for page in pages.paginate(Bucket=self._name, Prefix=self._prefix + prefix, **fields):
                if "IsTruncated" not in page:  # boto3 takes any XML for an empty listing
                    raise BucketError(f"{self}: the server does not speak S3", ENDPOINT)
                yield page

    @contextmanager
    def explained(self) -> Iterator[None]:
        """Convert the errors of boto3 to BucketError."""
        try:
            yield
        except exceptions.ClientError as error:
            details = error.response.get("Error", {})
            code = details.get("Code") or error.response["ResponseMetadata"]["HTTPStatusCode"]
            unknown = f"{code} {details.get('Message') or ''}".strip()[:200]
            problem, remedy = CODES.get(
                str(code), (unknown, ENDPOINT if str(code).isdigit() else "")
            )
            raise BucketError(
                f"{self}: {problem} ({error.operation_name})",
                remedy,
                is_missing=code in ("NoSuchKey", "NoSuchUpload"),
            ) from None
        except BucketError:
            raise
        except Exception as error:  # boto3 also passes on the errors of its libraries
            problem, remedy = explain(error)
            raise BucketError(f"{self}: {problem}", remedy) from None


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


@cache
def client_for(read_timeout_s: float, attempts: int) -> Any:
    """Return a client. With a custom endpoint, it puts the bucket into the path, not the host."""
    config = Config(
        connect_timeout=connect_timeout_s,
        read_timeout=read_timeout_s,
        retries={"mode": "standard", "total_max_attempts": attempts},
        # Many servers reject the checksum trailers that are the default, or store them as data.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
    )
    region = os.environ.get("AWS_REGION") or None  # boto3 reads only AWS_DEFAULT_REGION
    return boto3.client("s3", region_name=region, config=config)
