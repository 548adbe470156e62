"""Writes and reads objects of any size as streams, without local files."""

import io
import math
import os
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import Any, BinaryIO, Literal

from regatta.base import limits
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError

skipped_bytes_max = 1 << 20  # a shorter seek reads on, which is cheaper than a new request
read_tries_max = 3  # responses in a row that may break before their first byte, in one attempt


def part_bytes(expected_bytes: int) -> int:
    """Return a size of parts of which the limited number can hold twice the expected object.

    Some servers require parts of exactly equal size, so the size cannot grow on the way.
    """
    needed = math.ceil(2 * expected_bytes / limits.s3_parts_max / limits.MIB) * limits.MIB
    return min(max(needed, limits.s3_part_bytes), limits.s3_part_bytes_max)


class ObjectWriter:
    """Uploads one part while the next one fills. The object appears only when it is finished."""

    def __init__(
        self, bucket: Bucket, name: str, expected_bytes: int, before_part: Callable[[], None]
    ) -> None:
        self._closed = threading.Event()
        self._bucket, self._name, self._before_part = bucket.until(self._closed), name, before_part
        self._size, self._part_bytes = 0, part_bytes(expected_bytes)
        self._waiting = bytearray()
        self._upload_id = ""  # while a multipart upload is unfinished
        self._parts: list[Future[dict[str, object]]] = []
        self._thread = ThreadPoolExecutor(1)

    def write(self, data: bytes) -> None:
        """Append data. Raises BucketError."""
        self._size += len(data)
        while len(data) > (free_bytes := self._part_bytes - len(self._waiting)):
            self._waiting += data[:free_bytes]
            self._send_waiting()
            data = data[free_bytes:]
        self._waiting += data

    def finish(self) -> None:
        """Create the object. Raises BucketError."""
        if not self._parts:
            self._bucket.call("put_object", self._name, Body=self._waiting)
            return
        self._send_waiting()
        parts = {"Parts": [part.result() for part in self._parts]}
        try:
            self._bucket.call(
                "complete_multipart_upload",
                self._name,
                UploadId=self._upload_id,
                MultipartUpload=parts,
            )
        except BucketError as error:
            if not (error.is_missing and self._is_stored()):
                raise
        self._upload_id = ""

    def _is_stored(self) -> bool:
        """Return whether an attempt without a response has completed the object, as on MinIO."""
        try:
            return bool(self._bucket.call("head_object", self._name)["ContentLength"] == self._size)
        except BucketError as error:
            if error.is_missing:
                return False
            raise

    def close(self) -> None:
        """Abort an unfinished upload, after the part that is being sent."""
        self._closed.set()
        self._thread.shutdown()
        if self._upload_id:
            with suppress(BucketError):  # the end of the run tries again
                self._bucket.call("abort_multipart_upload", self._name, UploadId=self._upload_id)

    def _send_waiting(self) -> None:
        if len(self._parts) == limits.s3_parts_max:
            problem = f"{self._bucket}: the table is too large for one object"
            raise BucketError(problem, "Back it up to a directory.")
        if self._parts:
            self._parts[-1].result()
        self._before_part()
        if not self._upload_id:
            self._upload_id = self._bucket.call("create_multipart_upload", self._name)["UploadId"]
        self._parts.append(self._thread.submit(self._send, len(self._parts) + 1, self._waiting))
        self._waiting = bytearray()

    def _send(self, number: int, data: bytearray) -> dict[str, object]:
        response = self._bucket.call(
            "upload_part", self._name, UploadId=self._upload_id, PartNumber=number, Body=data
        )
        data.clear()  # boto3's request is only freed by the garbage collector
        return {"PartNumber": number, "ETag": response["ETag"]}


class ObjectPath:
    """An object that can be opened like a file."""

    def __init__(self, bucket: Bucket, name: str, size: int) -> None:
        self.bucket, self.name, self.size = bucket, name, size

    def __str__(self) -> str:
        return f"{self.bucket}/{self.name}"

    def open(self, mode: Literal["rb"]) -> BinaryIO:
        """Return a stream that can seek. Its reads raise BucketError."""
        return io.BufferedReader(ObjectReader(self))


class ObjectReader(io.RawIOBase):
    """Reads an object from one response, and requests the rest after a seek or a failure."""

    def __init__(self, path: ObjectPath) -> None:
        self._path = path
        self._position = 0
        self._body: Any = None
        self._body_position = 0

    def readable(self) -> bool:
        """Return True."""
        return True

    def seekable(self) -> bool:
        """Return True."""
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        """Set the position of the next read, and return it."""
        self._position = offset + (0, self._position, self._path.size)[whence]
        return self._position

    def readinto(self, buffer: Any) -> int:
        """Fill a part of *buffer*, and return its size. Raises BucketError."""
        count = min(len(buffer), self._path.size - self._position)
        if count <= 0:
            return 0
        data = self._path.bucket.retried(lambda: self._read_some(count))
        buffer[: len(data)] = data
        self._position = self._body_position = self._position + len(data)
        return len(data)

    def _read_some(self, count: int) -> bytes:
        for _ in range(read_tries_max):
            if data := self._read(count):
                return data
            self._disconnect()
        problem = f"{self._path}: the download broke off"
        raise BucketError(problem, "Run the command again.", is_transient=True)

    def close(self) -> None:
        """Drop the response."""
        self._disconnect()
        super().close()

    def _read(self, count: int) -> bytes:
        """Return up to *count* bytes at the position, or none if the response has broken."""
        bucket, skipped = self._path.bucket, self._position - self._body_position
        if self._body is None or not 0 <= skipped <= skipped_bytes_max:
            self._disconnect()
            response = bucket.call_once(
                "get_object", self._path.name, Range=f"bytes={self._position}-"
            )
            self._body, skipped = response["Body"], 0
            if response["ContentLength"] != self._path.size - self._position:
                raise BucketError(f"{self._path}: the object has changed its size")
        try:
            with bucket.explained():
                return bytes(self._body.read(skipped + count)[skipped:])
        except BucketError:
            return b""

    def _disconnect(self) -> None:
        if self._body is not None:
            self._body.close()
            self._body = None
