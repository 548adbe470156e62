import base64
import json
import re

import pytest
from google.protobuf import json_format
from hypothesis import HealthCheck, given, settings, strategies as st

from regatta.base import limits
from regatta.base.errors import InvalidArgument
from regatta.base.wire._json import base64_decode, is_text, measure
from regatta.pb import mvcc_pb2, regatta_pb2
from regatta.server.api import json_codec


def decoded(message_class, text: str | bytes):
    message = message_class()
    json_codec.decode(message, text if isinstance(text, bytes) else text.encode())
    return message


def refusal(message_class, text: str | bytes) -> str:
    with pytest.raises(InvalidArgument) as caught:
        decoded(message_class, text)
    return str(caught.value)


# Output


def test_output_is_compact_in_field_order_with_rest_header_names():
    response = regatta_pb2.RangeResponse(
        count=1,
        kvs=[mvcc_pb2.KeyValue(key=b"key_1", value=b"table_1value_1", mod_revision=7)],
        header=regatta_pb2.ResponseHeader(
            shard_id=10001, replica_id=1, revision=5, raft_term=2, raft_leader_id=1
        ),
    )
    assert json_codec.encode(response) == (
        b'{"header":{"cluster_id":"10001","member_id":"1","revision":"5","raft_term":"2",'
        b'"raft_leader_id":"1"},'
        b'"kvs":[{"key":"a2V5XzE=","mod_revision":"7","value":"dGFibGVfMXZhbHVlXzE="}],'
        b'"count":"1"}'
    )


def test_defaults_are_omitted_but_empty_messages_are_not():
    assert json_codec.encode(regatta_pb2.RangeResponse(more=False, count=0)) == b"{}"
    with_header = regatta_pb2.RangeResponse(header=regatta_pb2.ResponseHeader())
    assert json_codec.encode(with_header) == b'{"header":{}}'


def test_64_bit_integers_are_strings_and_booleans_are_bare():
    response = regatta_pb2.HashResponse(hash=2**64 - 1)
    assert json_codec.encode(response) == b'{"hash":"18446744073709551615"}'
    assert json_codec.encode(regatta_pb2.RangeResponse(more=True)) == b'{"more":true}'


def test_enums_are_printed_by_name_and_unknown_ones_by_number():
    def encoded(number):
        return json_codec.encode(regatta_pb2.ResetRequest(operation=number))

    assert encoded(1) == b'{"operation":"CLUSTER"}'
    assert encoded(77) == b'{"operation":77}'


# Input


@pytest.mark.parametrize("body", ["", " \n", "{}", "null"])
def test_empty_body_is_empty_message(body):
    assert decoded(regatta_pb2.RangeRequest, body) == regatta_pb2.RangeRequest()


@pytest.mark.parametrize("name", ["range_end", "rangeEnd"])
def test_snake_and_camel_case_names_are_accepted(name):
    assert decoded(regatta_pb2.RangeRequest, f'{{"{name}":"YQ=="}}').range_end == b"a"


@pytest.mark.parametrize("name", ["shard_id", "shardId", "cluster_id", "clusterId"])
def test_old_and_new_header_names_are_accepted(name):
    header = decoded(regatta_pb2.ResponseHeader, f'{{"{name}":"3"}}')
    assert header.shard_id == 3


@pytest.mark.parametrize("text", ["5", '"5"', "5.0", "5e0", '"5.0"', "50e-1", '"0.5e1"', "5.000"])
def test_all_integer_notations_are_accepted(text):
    assert decoded(regatta_pb2.RangeRequest, f'{{"limit":{text}}}').limit == 5


@pytest.mark.parametrize("number", [-(2**63), 2**63 - 1, 0, 9007199254740993])
def test_integers_keep_every_digit(number):
    for text in (f"{number}", f'"{number}"', f"{number}.0"):
        assert decoded(regatta_pb2.RangeRequest, f'{{"limit":{text}}}').limit == number


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("1.5", "not an integer"),
        ('"x"', "not an integer"),
        ('""', "not an integer"),
        ('"1_000"', "not an integer"),
        ('" 1"', "not an integer"),
        ("true", "not an integer"),
        ("[]", "not an integer"),
        ("9223372036854775808", "out of range"),
        ("-9223372036854775809", "out of range"),
        ("1e400", "out of range"),
        ("1e999999999", "out of range"),
        ("1e-999999999", "not an integer"),
    ],
)
def test_invalid_or_out_of_range_integer_is_rejected(text, problem):
    assert refusal(regatta_pb2.RangeRequest, f'{{"limit":{text}}}') == f"limit: {problem}"


def test_negative_number_is_out_of_range_for_unsigned_field():
    assert refusal(regatta_pb2.ResetRequest, '{"member_id":-1}') == "member_id: out of range"


@pytest.mark.parametrize("text", ["NaN", "Infinity", '{"x":-Infinity}', "1e99999999999999999999"])
def test_non_finite_numbers_are_rejected_even_in_unknown_fields(text):
    assert refusal(regatta_pb2.RangeRequest, f'{{"other":{text}}}').startswith("invalid JSON: ")


@pytest.mark.parametrize(
    ("text", "data"),
    [
        ("+/+/", b"\xfb\xff\xbf"),
        ("-_-_", b"\xfb\xff\xbf"),
        ("YQ==", b"a"),
        ("YQ", b"a"),
        ("YWI=", b"ab"),
        ("YWI", b"ab"),
        ("", b""),
        ("YW\\nJj\\r\\n", b"abc"),
        ("YR==", b"a"),  # the spare bits of the last character are ignored
    ],
)
def test_all_base64_variants_are_accepted(text, data):
    assert decoded(regatta_pb2.RangeRequest, f'{{"table":"{text}"}}').table == data


@pytest.mark.parametrize(
    ("text", "position"),
    [("YWJj!", 4), ("Y", 1), ("YQ=", 2), ("YQ===", 2), ("=", 0), ("YWJj=", 4), ("Y Q=", 1),
     ("YQ==YQ==", 2), ("é", 0), ("\\u0000", 0), ("YWJjZ", 5)],
)  # fmt: skip
def test_invalid_base64_error_has_position(text, position):
    problem = refusal(regatta_pb2.RangeRequest, f'{{"table":"{text}"}}')
    assert problem.startswith(f"table: illegal base64 data at input byte {position}: ")


def test_invalid_base64_error_suggests_both_encodings():
    assert refusal(regatta_pb2.PutRequest, '{"table":"YQ==","key":"hello"}') == (
        "key: illegal base64 data at input byte 5: "
        "JSON carries bytes as base64 (aGVsbG8= for hello), and text as key_text"
    )


@pytest.mark.parametrize(("name", "encoded"), [("test", "dGVzdA=="), ("table_1", "dGFibGVfMQ==")])
def test_word_that_is_accidentally_base64_returns_hint(name, encoded):
    hint = json_codec.decode(regatta_pb2.PutRequest(), b'{"table":"%b"}' % name.encode())
    assert hint == f"JSON carries bytes as base64 ({encoded} for {name}), and text as table_text"
    for sent in (f'{{"table":"{encoded}"}}', f'{{"table_text":"{name}"}}', "{}", ""):
        assert json_codec.decode(regatta_pb2.PutRequest(), sent.encode()) == ""


@pytest.mark.parametrize("sent", ["a" * 101, "\x1b[2J", "\ud800"])
def test_long_or_unprintable_input_is_not_echoed(sent):
    problem = refusal(regatta_pb2.RangeRequest, json.dumps({"range_end": sent}))
    assert problem.endswith(": JSON carries bytes as base64, and text as range_end_text")


@pytest.mark.parametrize("name", ["key_text", "keyText"])
def test_text_needs_no_encoding(name):
    assert (
        decoded(regatta_pb2.RangeRequest, f'{{"{name}":"caf\\u00e9 1"}}').key == "café 1".encode()
    )


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        ('{"key_text":5}', "key_text: not a string"),
        ('{"key_text":"\\ud800"}', "key_text: contains an unpaired surrogate"),
        ('{"key":"YQ==","key_text":"a"}', "key: given twice, as key and key_text"),
        ('{"keyText":"a","key":""}', "key: given twice, as keyText and key"),
    ],
)
def test_text_field_must_be_valid_string_and_given_once(body, problem):
    assert refusal(regatta_pb2.RangeRequest, body) == problem


@pytest.mark.parametrize(
    ("sent", "meant"),
    [
        ("val", "value (base64) or value_text"),
        ("Value", "value (base64) or value_text"),
        ("valueTxt", "value_text"),
        ("prev", "prev_kv"),
    ],
)
def test_typo_for_missing_field_is_rejected(sent, meant):
    body = f'{{"table":"YQ==","key":"YQ==","{sent}":"YQ=="}}'
    assert refusal(regatta_pb2.PutRequest, body) == (f"unknown field {sent}: did you mean {meant}?")


@pytest.mark.parametrize(
    "more",
    [
        '"val":""',
        '"lease":"0"',
        '"ignore_value":false',
        '"x":[1]',
        '"request_id":7',
        '"throttle":1',
    ],
)
def test_other_unknown_fields_are_skipped(more):
    body = f'{{"table":"YQ==","value_text":"b",{more}}}'
    assert decoded(regatta_pb2.PutRequest, body) == regatta_pb2.PutRequest(table=b"a", value=b"b")


@pytest.mark.parametrize(
    ("kind", "names", "advice"),
    [
        ("Put", "ttl TTL ttl_s ttlSeconds TTL-MS expires_in expiration EX px lease", "ttl_ms"),
        ("Put", "keepttl KEEP_TTL ignore_lease", "keep_ttl"),
        ("Put", "if_absent ifRevision if-value nx cas prevExist mod_revision", "transaction"),
        ("Put", "previous show_previous", "prev_kv"),
        ("Put", "ignore_value", "replaces the value"),
        ("Touch", "ttl ttl_s seconds", "ttl_ms"),
        ("Increment", "delta amount value step incrBy points", "by?"),
        ("Increment", "ttl ttl_s expires_in", "ttl_ms"),
        ("Touch", "add_ttl addTtl", "add_ttl_ms"),
        ("Range", "prefix prefix_text recurse end to", "range_end"),
        ("Range", "at rev as_of", "did you mean revision"),
        ("Txn", "at_time", "did you mean time_ms"),
        ("Watch", "previous prev", "prev_kv"),
        ("Changes", "since from", "from_revision"),
        ("Diff", "to until", "to_revision"),
        ("Rollback", "to revision at", "to_revision"),
        ("Rollback", "prefix prefix_text", "range_end"),
        ("Compact", "before at", "revision"),
        ("SetRetention", "retention retention_s", "retention_ms"),
        ("Range", "max_age_s", "regatta-max-age"),
        ("Range", "consistent", "linearizable"),
        ("DeleteRange", "if_value cas", "transaction"),
        ("DeleteRange", "dry_run", "dry runs are not supported"),
        ("Watch", "since start_revision rev waitIndex from", "since_revision"),
        ("Watch", "lastEventId cursor", "resume_token"),
        ("Reset", "key prefix", "empties whole tables"),
        ("Reset", "name tables", "table"),
    ],
)
def test_names_from_other_interfaces_are_rejected(kind, names, advice):
    others = {f"x{number}": 0 for number in range(json_codec.typo_names_max)}
    for name in names.split():
        problem = refusal(getattr(regatta_pb2, f"{kind}Request"), json.dumps(others | {name: 5}))
        assert problem.startswith(f"unknown field {name}: ")
        assert advice in problem


@pytest.mark.parametrize("item", ["aGk=", "0", 0, False, {}, {"a": 1}])
@pytest.mark.parametrize("name", ["value_base64", "valueBase64", "value_json", "new-value", "data"])
def test_misnamed_value_does_not_store_empty_value(name, item):
    put = {"key_text": "a", name: item}
    problem = f"unknown field {name}: did you mean value (base64) or value_text?"
    assert refusal(regatta_pb2.PutRequest, json.dumps(put)) == problem
    txn = json.dumps({"success": [{"request_put": put}]})
    assert refusal(regatta_pb2.TxnRequest, txn) == f"success[0].request_put: {problem}"
    assert decoded(regatta_pb2.PutRequest, json.dumps(put | {"value_text": "b"})).value == b"b"


@pytest.mark.parametrize("item", ["hello", "0", 5, [1]])
@pytest.mark.parametrize("name", ["text", "blob", "x" * 1000], ids=len)
def test_put_without_value_rejects_unknown_data(name, item):
    put = {"key_text": "a", name: item}
    assert "the put has no value" in refusal(regatta_pb2.PutRequest, json.dumps(put))
    assert decoded(regatta_pb2.PutRequest, json.dumps(put | {"value": ""})).key == b"a"


@pytest.mark.parametrize(
    ("kind", "name", "item", "field"),
    [
        ("Put", "key_base64", "YQ==", "key"),
        ("Range", "rangeEndHex", "61", "range_end"),
        ("Range", "row_limit", 5, "limit"),
        ("Range", "return_keys_only", True, "keys_only"),
        ("Watch", "watched_key", "YQ==", "key"),
        ("Reset", "target_table", "YQ==", "table"),
    ],
)
def test_name_containing_missing_field_is_rejected(kind, name, item, field):
    problem = refusal(getattr(regatta_pb2, f"{kind}Request"), json.dumps({name: item}))
    assert problem.startswith(f"unknown field {name}: did you mean {field}")


@pytest.mark.parametrize(
    "more",
    [
        {"reverse": True},
        {"reverse": 1},
        {"descending": True},
        {"ascending": False},
        {"sort_target": 1},
        {"order_by": "value"},
        {"start_key": "Yg=="},
        {"endKey": "Yg=="},
        {"page_token": "Yg=="},
        {"continuationToken": "Yg=="},
        {"page": 2},
    ],
    ids=str,
)
def test_unsupported_ordering_and_paging_fields_are_rejected(more):
    body = json.dumps({"key": "YQ==", "range_end": "eg==", "limit": 1} | more)
    assert refusal(regatta_pb2.RangeRequest, body).startswith(f"unknown field {next(iter(more))}: ")


@pytest.mark.parametrize(
    ("kind", "known", "more"),
    [
        ("Put", {}, {"request_id": 7, "lease": "0", "ignore_value": False, "note": "", "tags": []}),
        ("Put", {"key": "YQ==", "value": "YQ=="}, {"cache_key": "a", "value_type": "json"}),
        ("Range", {}, {"reverse": False, "sort_order": 1, "page_token": "", "page": 1}),
        ("Range", {}, {"rate_limit": 5, "limit_reason": "none", "description": "a"}),
        ("Range", {"key": "YQ==", "range_end": "eg=="}, {"start_key": "YQ=="}),
        ("Range", {}, {"timeout_ms": 500, "request_time": 7, "schema_revision": 2, "old": True}),
        ("Put", {"value": ""}, {"x_forwarded_for": "a", "forwarded_for": "YQ==", "forwarded": "a"}),
        ("Rollback", {}, {"request_id": 7}),
        ("DeleteRange", {}, {"retry_count": 3}),
        ("Increment", {}, {"requested_by": "ada"}),
        ("Watch", {}, {"api_key": "sesame"}),
    ],
)
def test_unknown_fields_without_effect_are_ignored(kind, known, more):
    request = getattr(regatta_pb2, f"{kind}Request")
    assert decoded(request, json.dumps(known | more)) == decoded(request, json.dumps(known))


@pytest.mark.parametrize("kind", ["Rollback", "SetRetention", "Compact"])
def test_destructive_request_rejects_every_unknown_field(kind):
    problem = refusal(getattr(regatta_pb2, f"{kind}Request"), '{"scope":"eu"}')
    assert problem.startswith("unknown field scope: the fields of this request are ")


def test_revision_of_one_operation_is_rejected():
    problem = refusal(regatta_pb2.TxnRequest, '{"success":[{"request_range":{"revision":5}}]}')
    assert problem.endswith("set revision or time_ms at its top")


@pytest.mark.parametrize("form", [json_codec.PLAIN, json_codec.Form(as_text=True, defaults=True)])
def test_encoded_lists_give_the_same_json_as_messages(form):
    pair = mvcc_pb2.KeyValue(key=b"k", value=b"]", mod_revision=2)
    changes = [{"put": pair, "prev_kv": pair}, {"deleted": b"k", "prev_kv": pair}, {"put": pair}]
    watch = regatta_pb2.WatchResponse(changes=changes, uses_history=True)
    expected = json_codec.encode(watch, form=form)
    assert json_codec.encode(watch, watch.SerializeToString(), form) == expected
    txn = regatta_pb2.TxnResponse(responses=[{"response_range": {"kvs": [pair]}}], revision=5)
    assert json_codec.encode_txn(txn.SerializeToString(), form) == json_codec.encode(txn, form=form)


def test_revision_zero_counts_as_condition():
    assert "transaction" in refusal(regatta_pb2.PutRequest, '{"if_revision":0}')


def test_names_from_other_interfaces_are_rejected_in_operations():
    problem = refusal(regatta_pb2.TxnRequest, '{"failure":[{"request_put":{"ttl":5}}]}')
    assert problem.startswith("failure[0].request_put: unknown field ttl: did you mean ttl_ms")


def test_names_from_other_interfaces_are_rejected_in_query():
    with pytest.raises(InvalidArgument, match="unknown field since: did you mean since_revision"):
        json_codec.decode_texts(regatta_pb2.WatchRequest(), {"_": "1", "since": "5"})


def test_typo_check_covers_only_first_short_unknown_names():
    many = {f"x{number}": 0 for number in range(json_codec.typo_names_max)}
    for body in (many | {"valu": ""}, {"value" * 1000: ""}):
        assert decoded(regatta_pb2.PutRequest, json.dumps(body)) == regatta_pb2.PutRequest()


def test_null_is_absent_and_unknown_fields_are_ignored():
    body = '{"key":null,"limit":null,"lease":{"deep":[1,{}]},"table":"YQ==","":0}'
    assert decoded(regatta_pb2.RangeRequest, body) == regatta_pb2.RangeRequest(table=b"a")


@pytest.mark.parametrize("text", ['"CLUSTER"', "1", "1.0"])
def test_enums_are_read_by_name_or_number(text):
    assert decoded(regatta_pb2.ResetRequest, f'{{"operation":{text}}}').operation == 1


def test_unknown_enum_numbers_are_accepted_but_unknown_names_are_not():
    assert decoded(regatta_pb2.ResetRequest, '{"operation":77}').operation == 77
    problem = refusal(regatta_pb2.ResetRequest, '{"operation":"MOON"}')
    assert problem == 'operation: unknown value "MOON"'


def test_enum_name_with_unpaired_surrogate_is_rejected():
    problem = refusal(regatta_pb2.ResetRequest, '{"operation":"\\ud800"}')
    assert problem == "operation: contains an unpaired surrogate"


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        ('{"keys_only":"true"}', "keys_only: not true or false"),
        ('{"keys_only":1}', "keys_only: not true or false"),
        ('{"table":5}', "table: not a base64 string"),
        ("[]", "the body is not an object"),
        ('"x"', "the body is not an object"),
    ],
)
def test_wrong_type_error_names_field(body, problem):
    assert refusal(regatta_pb2.RangeRequest, body) == problem


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        ('{"success":[{"request_put":{"key":"!"}}]}',
         "success[0].request_put.key: illegal base64 data at input byte 0: "
         "JSON carries bytes as base64 (IQ== for !), and text as key_text"),
        ('{"success":{}}', "success: not an array"),
        ('{"success":[{},null]}', "success[1]: not an object"),
        ('{"success":[{"requestPut":[]}]}', "success[0].request_put: not an object"),
        ('{"success":[{"request_put":{},"request_range":{}}]}',
         "success[0].request_range: another field of request is set"),
        ('{"compare":[{},{"result":"MORE"}]}', 'compare[1].result: unknown value "MORE"'),
    ],
)  # fmt: skip
def test_errors_have_path_of_nested_field(body, problem):
    assert refusal(regatta_pb2.TxnRequest, body) == problem


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        ('{"table":"YQ==","table":"YQ=="}', 'invalid JSON: "table" is given twice'),
        ('{"table":null,"table":"YQ=="}', 'invalid JSON: "table" is given twice'),
        ('{"new":[{"a":{},"\\u0061":1}]}', 'invalid JSON: "a" is given twice'),
        ('{"success":[],"failure":[{"request_put":{"prevKv":true,"prev_kv":true}}]}',
         "failure[0].request_put.prev_kv: given twice, as prevKv and prev_kv"),
    ],
)  # fmt: skip
def test_duplicate_names_are_rejected(body, problem):
    assert refusal(regatta_pb2.TxnRequest, body) == problem


def test_empty_message_in_oneof_is_set():
    request = decoded(regatta_pb2.TxnRequest, '{"success":[{"request_range":{}}]}')
    assert request.success[0].WhichOneof("request") == "request_range"


@pytest.mark.parametrize("body", ["{", "{]", "{} {}", "'a'", '{"a":1,}', '"\x01"', "\x00", "}"])
def test_malformed_json_is_rejected(body):
    assert refusal(regatta_pb2.RangeRequest, body).startswith("invalid JSON: ")


def test_invalid_utf8_is_rejected():
    assert refusal(regatta_pb2.RangeRequest, b'{"\xff":1}') == "invalid JSON: not UTF-8 at byte 2"


def nested(depth: int) -> str:
    """Return an object with an unknown field, nested *depth* levels deep in total."""
    return '{"x":' + "[" * (depth - 1) + "0" + "]" * (depth - 1) + "}"


@pytest.mark.parametrize("depth", [1, 2, limits.json_depth_max])
def test_nesting_up_to_limit_is_accepted(depth):
    assert decoded(regatta_pb2.RangeRequest, nested(depth)) == regatta_pb2.RangeRequest()


@pytest.mark.parametrize("depth", [limits.json_depth_max + 1, 900, 5_000, 2_000_000])
def test_nesting_beyond_limit_is_rejected(depth):
    assert "nested deeper than 32 levels" in refusal(regatta_pb2.RangeRequest, nested(depth))


def test_wide_body_is_not_mistaken_for_deep_one():
    body = '{"x":[' + ",".join(["[[],{}]"] * 1000) + "]}"
    assert decoded(regatta_pb2.RangeRequest, body) == regatta_pb2.RangeRequest()


def test_huge_integers_are_rejected_without_conversion():
    digits = "9" * 1_000_000
    for text in (digits, f'"{digits}"', f"{digits}.0"):
        refusal(regatta_pb2.RangeRequest, f'{{"limit":{text}}}')


# Comparison with protobuf's own JSON mapping

int64s = st.integers(-(2**63), 2**63 - 1)
pairs = st.builds(
    mvcc_pb2.KeyValue,
    key=st.binary(max_size=8),
    value=st.binary(max_size=8),
    create_revision=int64s,
    mod_revision=int64s,
)
compares = st.builds(
    mvcc_pb2.Compare,
    result=st.integers(0, 3),
    key=st.binary(max_size=8),
    range_end=st.binary(max_size=8),
) | st.builds(mvcc_pb2.Compare, key=st.binary(max_size=8), value=st.binary(max_size=8))
operations = (
    st.builds(mvcc_pb2.RequestOp)
    | st.builds(lambda key: mvcc_pb2.RequestOp(request_put={"key": key}), st.binary(max_size=8))
    | st.builds(lambda n: mvcc_pb2.RequestOp(request_range={"limit": n}), int64s)
)
messages = (
    st.builds(regatta_pb2.TxnRequest, table=st.binary(max_size=8),
              compare=st.lists(compares, max_size=3), success=st.lists(operations, max_size=3))
    | st.builds(regatta_pb2.RangeResponse, kvs=st.lists(pairs, max_size=3), more=st.booleans(),
                count=int64s)
    | st.builds(regatta_pb2.ResetRequest, operation=st.integers(0, 5),
                member_id=st.integers(0, 2**64 - 1))
)  # fmt: skip


@given(messages)
def test_output_matches_json_format(message):
    expected = json_format.MessageToDict(message, preserving_proto_field_name=True)
    assert json.loads(json_codec.encode(message)) == expected


@given(messages, st.booleans())
def test_json_format_output_is_accepted(message, snake_case):
    text = json_format.MessageToJson(message, preserving_proto_field_name=snake_case)
    assert decoded(type(message), text) == message


@given(messages)
def test_output_round_trips(message):
    assert decoded(type(message), json_codec.encode(message)) == message


values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False)
    | st.text(max_size=6) | st.binary(max_size=6).map(lambda data: base64.b64encode(data).decode())
    | st.sampled_from(["CLUSTER", "NODE", "1", "-1", "1.0"]),
    lambda inner: st.lists(inner, max_size=3)
    | st.dictionaries(st.sampled_from(["key", "value", "limit", "request_put", "x"]), inner),
    max_leaves=8,
)  # fmt: skip
fields = st.sampled_from(
    ["table", "key", "rangeEnd", "range_end", "limit", "keysOnly", "compare", "success",
     "operation", "memberId", "other"]
)  # fmt: skip


@settings(suppress_health_check=[HealthCheck.too_slow])  # generating the first text takes a second
@given(
    st.sampled_from([regatta_pb2.RangeRequest, regatta_pb2.TxnRequest, regatta_pb2.ResetRequest]),
    st.dictionaries(fields, values, max_size=4),
)
def test_any_json_is_parsed_like_json_format_or_rejected(message_class, value):
    text = json.dumps(value)
    try:
        ours = decoded(message_class, text)
    except InvalidArgument:
        return
    try:
        theirs = json_format.Parse(text, message_class(), ignore_unknown_fields=True)
    except json_format.ParseError:
        return  # we accept more
    assert ours == theirs


@given(st.binary(max_size=40))
def test_arbitrary_bytes_are_parsed_or_rejected(body):
    try:
        decoded(regatta_pb2.TxnRequest, body)
    except InvalidArgument:
        return


# Body limits


def counted(value):
    """Return the number of values in *value*; an empty list or object counts as holding one."""
    if not isinstance(value, list | dict):
        return 1
    inner = list(value.values()) if isinstance(value, dict) else value
    return 1 + (sum(map(counted, inner)) if inner else 1)


def depth(value):
    if not isinstance(value, list | dict):
        return 0
    return 1 + max(map(depth, value.values() if isinstance(value, dict) else value), default=0)


@given(values, st.booleans())
def test_measure_agrees_with_json_parser(value, ascii_only):
    text = json.dumps(value, ensure_ascii=ascii_only)
    count, levels, converted, number_bytes = measure(text.encode())
    assert count == counted(value)
    assert levels == depth(value)
    # The counts of escapes and digits cannot exceed what the body contains.
    assert converted <= text.count("\\") + len(text.encode()) - sum(map(str.isascii, text))
    assert (converted == 0) >= (text.isascii() and "\\" not in text)
    assert number_bytes <= len(text)


@given(st.binary(max_size=60))
def test_measure_handles_invalid_json(body):
    count, levels, converted, number_bytes = measure(body)
    assert 1 <= count <= 1 + len(body)
    assert max(levels, converted, number_bytes) <= len(body)


@pytest.mark.parametrize(
    ("body", "what"),
    [
        ("[" + "[]," * limits.json_values_max + "1]", "more than 10000 values"),
        ('{"limit":1.' + "1" * 1000 + "}", "a number of more than 1000 characters"),
        ('{"x":"' + "\\n" * 200_001 + '"}', "more than 200000 escapes and non-ASCII bytes"),
        ('{"x":"' + "é" * 100_001 + '"}', "more than 200000 escapes and non-ASCII bytes"),
    ],
)
def test_expensive_bodies_are_rejected(body, what):
    assert f"invalid JSON: {what}" in str(refusal(regatta_pb2.RangeRequest, body))


def test_base64_value_may_have_escapes_and_line_breaks():
    value = bytes(range(256)) * (limits.value_bytes_max // 256)
    text = base64.encodebytes(value).decode().replace("/", "\\/").replace("\n", "\\r\\n")
    request = decoded(regatta_pb2.PutRequest, f'{{"value":"{text}"}}')
    assert request.value == value


# Base64 and key-value lists, compared with the Python implementations


@given(st.text(alphabet=st.sampled_from("AZaz09+/-_=\n\r é\ud800"), max_size=14))
def test_base64_decoder_agrees_with_python_ignoring_line_breaks(text):
    found, letters = base64_decode(text)
    plain = text.translate({ord("-"): "+", ord("_"): "/", ord("\n"): None, ord("\r"): None})
    size = re.match(r"[A-Za-z0-9+/]*", plain).end()
    if size % 4 == 1 or plain[size:] not in ("", "=" * (-size % 4)):
        assert (found, letters) == (None, size)
    else:
        assert found == base64.b64decode(plain + "=" * (-len(plain) % 4))


changes = st.builds(
    regatta_pb2.Change, put=pairs,
) | st.builds(
    regatta_pb2.Change,
    deleted=st.binary(min_size=1, max_size=9),
    range_end=st.binary(max_size=3),
    revision=st.integers(0, 2**63 - 1),
)  # fmt: skip
responses = st.builds(
    regatta_pb2.WatchResponse,
    revision=st.integers(0, 9), changes=st.lists(changes, max_size=3), more=st.booleans(),
) | st.builds(
    regatta_pb2.RangeResponse,
    header=st.none() | st.builds(regatta_pb2.ResponseHeader, shard_id=st.integers(0, 9)),
    kvs=st.lists(pairs, max_size=3), more=st.booleans(), count=int64s,
) | st.builds(
    regatta_pb2.DeleteRangeResponse, deleted=int64s, prev_kvs=st.lists(pairs, max_size=3),
) | st.builds(regatta_pb2.PutResponse, prev_kv=pairs)  # fmt: skip


forms = st.builds(json_codec.Form, as_text=st.booleans(), defaults=st.booleans())


@given(responses, forms)
def test_serialized_and_decoded_responses_give_same_json(message, form):
    encoded = message.SerializeToString()
    rest = json_codec.without_list(type(message), encoded)
    assert not list(getattr(rest, "kvs", getattr(rest, "changes", ())))
    assert json_codec.encode(rest, encoded, form) == json_codec.encode(message, form=form)


@given(responses, forms)
def test_output_round_trips_in_every_form(message, form):
    assert decoded(type(message), json_codec.encode(message, form=form)) == message


@given(responses)
def test_defaults_match_json_format(message):
    expected = json_format.MessageToDict(
        message, preserving_proto_field_name=True, always_print_fields_with_no_presence=True
    )
    for name, printed in json_codec.PRINTED_NAMES.items():
        if "header" in expected:
            expected["header"][printed] = expected["header"].pop(name.rpartition(".")[2])
    form = json_codec.Form(defaults=True)
    assert json.loads(json_codec.encode(message, form=form)) == expected


nearly_whole = st.sampled_from([b"\xc3", b"\xe0\xa0", b"\xed\x9f", b"\xf0\x90\x80", b"\xf4\x8f"])


@given(st.binary(max_size=6) | st.text(max_size=6).map(str.encode)
       | st.builds(bytes.__add__, nearly_whole, st.binary(max_size=2)))  # fmt: skip
def test_text_is_valid_utf8_without_control_characters(data):
    try:
        text = data.decode()
    except UnicodeDecodeError:
        text = "\0"
    assert is_text(data) == (re.search(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]", text) is None)


def test_text_is_printed_as_text_and_binary_as_base64():
    pairs = [mvcc_pb2.KeyValue(key='é"\n'.encode(), value=b"\xff"), mvcc_pb2.KeyValue(key=b"\0")]
    encoded = json_codec.encode(
        regatta_pb2.RangeResponse(kvs=pairs), form=json_codec.Form(as_text=True)
    )
    assert encoded.decode() == '{"kvs":[{"key_text":"é\\"\\n","value":"/w=="},{"key":"AA=="}]}'


@pytest.mark.parametrize("letter", ["a", "\x7f"])
def test_error_truncates_long_input(letter):
    text = letter * 1_000_000
    shown = json.dumps(letter * 100 + "...")
    problem = refusal(regatta_pb2.ResetRequest, f'{{"operation":"{text}"}}')
    assert problem == f"operation: unknown value {shown}"
    problem = refusal(regatta_pb2.RangeRequest, f'{{"{text}":1,"{text}":1}}')
    assert problem == f"invalid JSON: {shown} is given twice"
