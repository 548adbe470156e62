"""Computes the largest possible size of a response from its request: Policy.response_bytes_max.

0 means that the response has only a header and some numbers. Otherwise the header is not counted.
"""

from regatta.base import limits
from regatta.base.errors import InvalidArgument
from regatta.base.numbers import parse_size
from regatta.pb import regatta_pb2
from regatta.server.api.call_context import Context
from regatta.tables.engine import TxnBytes

pair_bytes_max = limits.key_bytes_max + limits.value_bytes_max
max_response_header = "regatta-max-response-bytes"
size_digits_max = 19


def accepts_large(context: Context) -> bool:
    """Return whether the caller can receive the largest response to a transaction.

    Raises InvalidArgument.
    """
    text = context.metadata(max_response_header)
    if text is None:
        # Released versions of our client accept 32 MiB without saying so. They always set a
        # deadline, and have the user agent of gRPC for Python, or none.
        agent = context.metadata("user-agent")
        has_deadline = context.metadata("grpc-timeout") is not None
        return has_deadline and (agent is None or agent.startswith("grpc-python"))
    is_plain = text.isascii() and text.isdigit() and len(text) <= size_digits_max
    try:
        size = int(text) if is_plain else parse_size(text)  # here, leading zeros are allowed
    except ValueError:
        raise InvalidArgument(
            f"{max_response_header} must be a number of bytes, such as 4194304 or 32MiB, "
            f"got {text!r:.40}"
        ) from None
    return size > limits.txn_response_bytes_max


def forwarded_limit(context: Context) -> tuple[str, str]:
    """Return the metadata that forwards the caller's response size limit to the leader cluster."""
    size = 2 * limits.txn_response_bytes_max if accepts_large(context) else limits.page_bytes_max
    return max_response_header, str(size)


def of_range(request: regatta_pb2.RangeRequest) -> int:
    """Return the size of a page, or of one key-value pair for a single-key read."""
    if request.count_only:
        return 0
    return limits.page_bytes_max if request.range_end else pair_bytes_max


def of_tables(request: regatta_pb2.ListTablesRequest) -> int:
    """Return the size of a page, which is enough for the names of very many tables."""
    return limits.page_bytes_max


def of_history(request: object) -> int:
    """Return the size of a page of changes, whose last one may have two large values."""
    return limits.history_page_bytes + 2 * pair_bytes_max


def of_put(request: regatta_pb2.PutRequest) -> int:
    """Return the size of the previous key and value, if they are requested."""
    return pair_bytes_max if request.prev_kv else 0


def of_delete_range(request: regatta_pb2.DeleteRangeRequest) -> int:
    """Return the size of the deleted keys and values, if they are requested."""
    if not request.prev_kv:
        return 0
    return limits.page_bytes_max if request.range_end else pair_bytes_max


def of_txn(request: TxnBytes) -> int:
    """Return the total response size of the larger of the transaction's two branches.

    A large read-only transaction counts at least its own size, since it stays in memory while it
    waits for a read snapshot.
    """
    if request.reads_only and request.size > limits.slice_bytes_max:
        return max(request.response_bytes_max, request.size)
    return request.response_bytes_max
