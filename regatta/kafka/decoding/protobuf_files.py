"""Builds the descriptors of a Protobuf schema from the files that a registry has delivered."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from importlib import import_module
from pkgutil import iter_modules

from google.protobuf.descriptor import FileDescriptor
from google.protobuf.descriptor_pb2 import DescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool

MAIN = "the record's schema"  # a file name that no import has
# The files that Confluent's registry knows without a reference, by the packages of their modules.
MODULES = {
    "google.protobuf": (
        *("any_pb2", "api_pb2", "descriptor_pb2", "duration_pb2", "empty_pb2", "field_mask_pb2"),
        *("source_context_pb2", "struct_pb2", "timestamp_pb2", "type_pb2", "wrappers_pb2"),
    ),
    "google.type": [module.name for module in iter_modules(import_module("google.type").__path__)],
    "confluent_kafka.schema_registry.confluent": (
        *("meta_pb2", "type.decimal_pb2", "type.variant_pb2", "types.decimal_pb2"),
    ),
}
BUILT_IN = {
    file.name: FileDescriptorProto.FromString(file.serialized_pb)
    for package, names in MODULES.items()
    for file in (
        import_module(f"{package}.{name}").DESCRIPTOR for name in names if name.endswith("_pb2")
    )
}


def descriptor_of(
    main: FileDescriptorProto, imports: Mapping[str, FileDescriptorProto]
) -> FileDescriptor:
    """Return the file with a schema's messages, in a pool of its own.

    *imports* has the referenced files by name. Raises TypeError if the library rejects a file.
    """
    pool, files = DescriptorPool(), {**imports, **BUILT_IN, MAIN: main}
    add(pool, MAIN, files)
    # An Any may contain these types without an import. The schema may also define them itself.
    for name in BUILT_IN:
        with suppress(TypeError):
            add(pool, name, BUILT_IN)
    if not main.message_type and len(main.public_dependency) == 1:  # it only stands for that file
        return pool.FindFileByName(main.dependency[main.public_dependency[0]])
    return pool.FindFileByName(MAIN)


def add(pool: DescriptorPool, name: str, files: Mapping[str, FileDescriptorProto]) -> None:
    """Add a file to a pool, after its imports. Unknown imports only matter if they are used."""
    with suppress(KeyError):
        pool.FindFileByName(name)
        return
    file = FileDescriptorProto()
    file.CopyFrom(files[name])
    file.name, known = name, [imported for imported in file.dependency if imported in files]
    for imported in known:
        add(pool, imported, files)
    if len(known) < len(file.dependency):
        public = {file.dependency[index] for index in file.public_dependency}
        file.public_dependency[:] = [
            index for index, imported in enumerate(known) if imported in public
        ]
        file.dependency[:], file.weak_dependency[:] = known, []
    relax(file.message_type, has_defaults=file.syntax != "proto3")
    pool.Add(file)


def relax(messages: Iterable[DescriptorProto], *, has_defaults: bool) -> None:
    """Make the library accept what Java's accepts, and what does not affect the encoding."""
    for message in messages:
        # Columns such as user_id and userId have the same name in Protobuf's own JSON.
        message.options.deprecated_legacy_json_field_conflicts = True
        if not has_defaults:
            for field in message.field:
                field.ClearField("default_value")
        relax(message.nested_type, has_defaults=has_defaults)
