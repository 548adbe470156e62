"""Keys and values as JSON lines."""

import json

from hypothesis import given, strategies as some

from regatta.base.printable import UNSAFE
from regatta.cli.formats.json_lines import field, to_json
from tests.integration.cli.reading import read

# Random bytes are rarely text, and random text is mostly harmless, so add tricky characters.
BYTES = some.one_of(
    some.binary(max_size=40),
    some.text(max_size=20).map(str.encode),
    some.text('ab\\"\n\t\x00\x1b\x85\u202e\U000e0001x0', max_size=20).map(str.encode),
)


@given(BYTES, BYTES)
def test_json_line_round_trips(key: bytes, value: bytes) -> None:
    key += b"k"  # keys cannot be empty
    line = to_json(field("key", key) | field("value", value))
    assert read(line.encode()) == [(key, value)]
    assert not UNSAFE.search(line)
    assert json.loads(line).keys() <= {"key", "key_base64", "value", "value_base64"}
