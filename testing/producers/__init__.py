"""Writes records with the Java libraries of real producers. Maven downloads them once."""

import json
import subprocess
from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet

from testing.broker import JAVA, class_path
from testing.program import ProgramError

HERE = Path(__file__).parent
CLASS_PATH_PATH = HERE.parents[1] / "build" / "producers" / "class-path"

Headers = list[tuple[str, bytes]]


class Producers:
    """A running Producers.java. Its methods raise ProgramError if a library rejects the input."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process

    def logical_types(self) -> list[dict[str, Any]]:
        """Return the schema of each logical type that Kafka Connect and Debezium define."""
        return self._ask("logical_types")

    def connect(
        self, converter: Mapping[str, str], topic: str, schema: Any, payload: Any
    ) -> tuple[bytes, Headers]:
        """Return a value and its headers. The *converter* has properties, and its `class`.

        *schema* and *payload* have the form that JsonConverter reads.
        """
        record = b64encode(json.dumps({"schema": schema, "payload": payload}).encode()).decode()
        found = self._ask("connect", converter=converter, topic=topic, record=record)
        return b64decode(found["data"]), [(name, b64decode(one)) for name, one in found["headers"]]

    def avro(self, schemas: Sequence[Any], row: Any, *, sizes_blocks: bool = False) -> bytes:
        """Return a row in Avro's binary encoding, given in its JSON encoding.

        The last of the *schemas* is that of the row, and may use the types of the others.
        """
        texts = [json.dumps(schema) for schema in schemas]
        request = {"schemas": texts, "row": json.dumps(row), "sizes_blocks": sizes_blocks}
        return b64decode(self._ask("avro", **request))

    def big_decimal(self, number: str) -> bytes:
        """Return the bytes of Avro's logical type big-decimal."""
        return b64decode(self._ask("big_decimal", number=number))

    def protobuf(
        self, files: Sequence[FileDescriptorProto], indexes: Sequence[int], row: Any
    ) -> bytes:
        """Return a message of the last file, given in Protobuf's JSON mapping."""
        encoded = b64encode(FileDescriptorSet(file=files).SerializeToString()).decode()
        return b64decode(self._ask("protobuf", files=encoded, indexes=indexes, row=json.dumps(row)))

    def _ask(self, method: str, **request: Any) -> Any:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(json.dumps({"method": method, **request}).encode() + b"\n")
        self._process.stdin.flush()
        response = json.loads(self._process.stdout.readline() or '{"error": "Java has exited"}')
        if "error" in response:
            raise ProgramError(f"{response['error']}, for {method}: {request}")
        return response["result"]


def producers_class_path() -> str:
    """Return the class path of the libraries. Raises ProgramError if it cannot be downloaded."""
    return class_path(HERE / "pom.xml", CLASS_PATH_PATH)


@contextmanager
def running_producers() -> Iterator[Producers]:
    """Run the program. It needs a JDK."""
    command = [*JAVA, "-cp", producers_class_path(), HERE / "Producers.java"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            yield Producers(process)
        finally:
            process.kill()
