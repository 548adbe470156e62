"""Reads the keys, values and offsets of Kafka messages, and replaces parts. See the stub."""

from regatta.kafka._sharing cimport share_gil

from confluent_kafka import Message

cdef object error_of = Message.error
cdef object key_of = Message.key
cdef object value_of = Message.value
cdef object headers_of = Message.headers
cdef object partition_of = Message.partition
cdef object offset_of = Message.offset
cdef object set_key = Message.set_key
cdef object set_value = Message.set_value


def take_parts(list messages not None, Py_ssize_t size_max, bint is_key_framed,
               bint is_value_framed):
    cdef list keys = [], values = []
    cdef Py_ssize_t size = 0
    for message in messages:
        if size >= size_max or error_of(message) is not None:
            break
        key, value = key_of(message), value_of(message)
        headers = headers_of(message) if is_key_framed or is_value_framed else None
        if headers:
            last = dict(headers)    # a serializer appends its header to those that were passed on
            if is_key_framed and key is not None:
                key = (last.get("__key_schema_id") or b"") + key
            if is_value_framed and value is not None:
                value = (last.get("__value_schema_id") or b"") + value
        share_gil(len(keys))
        keys.append(key)
        values.append(value)
        size += len(key or b"") + len(value or b"")
    return keys, values


def put_parts(list messages not None, list keys not None, list values not None):
    cdef Py_ssize_t i
    for i in range(min(len(messages), len(keys), len(values))):
        share_gil(i)
        set_key(messages[i], keys[i])
        set_value(messages[i], values[i])


def are_consecutive(list messages not None, dict positions not None):
    cdef dict expected = positions.copy()
    cdef Py_ssize_t i
    for i, message in enumerate(messages):
        share_gil(i)
        partition = partition_of(message)
        if partition in expected and error_of(message) is None:
            offset = offset_of(message)
            if offset != expected[partition]:
                return False
            expected[partition] = offset + 1
    return True
