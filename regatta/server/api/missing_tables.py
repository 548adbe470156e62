"""Responses to deletes in tables that don't exist yet, but that a put would create."""

from google.protobuf.message import DecodeError

from regatta.base.errors import InvalidArgument
from regatta.pb.mvcc_pb2 import Compare, ResponseOp, Txn
from regatta.pb.regatta_pb2 import DeleteRangeResponse, ResponseHeader, TxnResponse

NOTHING_READ = ResponseOp(response_range=ResponseOp.Range())
NOTHING_DELETED = ResponseOp(response_delete_range=ResponseOp.DeleteRange())


def delete_nothing(header: ResponseHeader) -> bytes:
    """Return the response to a DeleteRange that finds nothing."""
    return DeleteRangeResponse(header=header).SerializeToString()


def txn_on_nothing(encoded: bytes, header: ResponseHeader) -> bytes:
    """Return the response to an encoded Txn without puts. Raises InvalidArgument."""
    try:
        txn = Txn.FromString(encoded)
    except DecodeError:  # protobuf is stricter than the native decoder, which has accepted it
        raise InvalidArgument("an unknown field of the transaction is malformed") from None
    succeeded = all(holds(comparison) for comparison in txn.compare)
    kinds = [
        operation.WhichOneof("request") for operation in (txn.success if succeeded else txn.failure)
    ]
    empty_responses = {"request_range": NOTHING_READ, "request_delete_range": NOTHING_DELETED}
    responses = [empty_responses[kind] for kind in kinds if kind is not None]
    response = TxnResponse(header=header, succeeded=succeeded, responses=responses)
    return response.SerializeToString()


def holds(comparison: Compare) -> bool:
    """Return whether a comparison holds for a missing key, whose revisions are 0."""
    if comparison.target == Compare.VALUE:
        return False
    is_mod = comparison.target == Compare.MOD_REVISION
    revision = comparison.mod_revision if is_mod else comparison.create_revision
    return {
        Compare.EQUAL: revision == 0,
        Compare.GREATER: revision < 0,
        Compare.LESS: revision > 0,
        Compare.NOT_EQUAL: revision != 0,
    }[comparison.result]
