"""The JSON of etcd's gateway. The fuzz target `etcd-json` compares it with the protobuf package."""

from regatta.etcd.json_form import parse_request, printed
from regatta.etcd.pb.rpc_pb2 import RangeRequest


def test_enum_value_without_a_name_is_printed_as_a_number() -> None:
    body = b'{"sort_order":7,"sort_target":"VALUE"}'
    request = parse_request(RangeRequest, body, 10)
    assert printed(request) == body
