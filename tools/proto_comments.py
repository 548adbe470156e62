"""Reads the comments of the .proto files, which the generated messages lack."""

import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet

PROTO = Path(__file__).parents[1] / "proto"


@cache
def comments() -> dict[str, str]:
    """Return the comment above each element of Regatta's API, by the element's full name."""
    with tempfile.TemporaryDirectory() as directory:
        output = Path(directory, "descriptors")
        command = [sys.executable, "-m", "grpc_tools.protoc", f"-I{PROTO}", "--include_source_info"]
        command += [f"--descriptor_set_out={output}", *map(str, PROTO.glob("regatta/pb/*.proto"))]
        subprocess.run(command, check=True)
        files = FileDescriptorSet.FromString(output.read_bytes()).file
    return {
        ".".join(names_along(file, location.path)): " ".join(location.leading_comments.split())
        for file in files
        for location in file.source_code_info.location
        # A shorter path is a statement of the file, such as its syntax.
        if location.leading_comments and len(location.path) >= 2
    }


def names_along(file: FileDescriptorProto, path: Sequence[int]) -> Iterator[str]:
    """Yield the parts of a full name. The *path* alternates between field numbers and indexes."""
    yield file.package
    element: Any = file
    for number, index in zip(path[::2], path[1::2], strict=False):
        element = getattr(element, element.DESCRIPTOR.fields_by_number[number].name)[index]
        yield element.name
