"""Serializes records in the Schema Registry's framing, for tests and benchmarks."""

import json
from collections.abc import Callable, Mapping
from importlib.resources import files
from io import BytesIO
from pathlib import Path
from typing import Any

from fastavro import parse_schema, schemaless_writer
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool
from grpc_tools import protoc

from testing.schema_registry import StandInRegistry


def frame(number: int) -> bytes:
    """Return the framing for a schema id."""
    return b"\0" + number.to_bytes(4)


def avro_writer(registry: StandInRegistry, schema: Any) -> Callable[[Any], bytes]:
    """Register an Avro schema, and return a function that serializes with it."""
    head = frame(registry.register("any", {"schema": json.dumps(schema)})["id"])
    parsed = parse_schema(schema)

    def write(content: Any) -> bytes:
        output = BytesIO()
        schemaless_writer(output, parsed, content)
        return head + output.getvalue()

    return write


def avro_record(name: str, /, **fields: Any) -> dict[str, Any]:
    """Return the schema of a record, given the types of its fields."""
    listed = [{"name": field, "type": kind} for field, kind in fields.items()]
    return {"type": "record", "name": name, "fields": listed}


def compiled(directory: Path, sources: Mapping[str, str]) -> DescriptorPool:
    """Compile Protobuf files, given by name, in *directory*."""
    for name, text in sources.items():
        (directory / name).write_text(text)
    output, known = directory / "descriptors", files("grpc_tools") / "_proto"
    options = [f"-I{directory}", f"-I{known}", "--include_imports", f"-o{output}"]
    if protoc.main(["protoc", *options, *sources]):
        raise ValueError("protoc failed")
    pool = DescriptorPool()
    for file in FileDescriptorSet.FromString(output.read_bytes()).file:
        pool.Add(file)
    return pool
