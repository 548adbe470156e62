"""Pairs as lines of JSON."""

import json

from hypothesis import given, strategies as some

from regatta.base.printable import UNSAFE
from regatta.cli.formats.json_lines import field, to_json
from tests.integration.cli.reading import read

# Half of random bytes are no text at all, and half of what is text is harmless.
BYTES = some.one_of(
    some.binary(max_size=40),
    some.text(max_size=20).map(str.encode),
    some.text('ab\\"\n\t\x00\x1b\x85\u202e\U000e0001x0', max_size=20).map(str.encode),
)


@given(BYTES, BYTES)
def test_a_line_of_json_has_the_same_pair_again(key: bytes, value: bytes) -> None:
    key += b"k"  # none is empty
    line = to_json(field("key", key) | field("value", value))
    assert read(line.encode()) == [(key, value)]
    assert not UNSAFE.search(line)
    assert json.loads(line).keys() <= {"key", "key_base64", "value", "value_base64"}
