from typing import Self, final

def check_fields(message: bytes, more: int = 0) -> None:
    """Raise InvalidArgument for a message with too many fields, including those in groups.

    Even skipping millions of fields is slow. *more* is added to the default limit.
    """

@final
class TxnBytes:
    """An encoded TxnRequest: decoding 10,000 operations into objects would block the loop."""

    def __new__(cls, message: bytes, operations_max: int = ...) -> Self:
        """Raise InvalidArgument for too many operations, and ValueError for a malformed request.

        *operations_max* limits the total number of comparisons and operations in both lists, and
        is checked first. A request with far more fields than these can have is also rejected.
        """
    @property
    def table(self) -> bytes:
        """The table's name."""
    @property
    def message(self) -> bytes:
        """The encoded request."""
    @property
    def size(self) -> int:
        """The size of the encoded request."""
    @property
    def reads_only(self) -> bool:
        """Whether all operations are ranges."""
    @property
    def serializable(self) -> bool:
        """Whether a read-only transaction may be served from the local replica."""
    @property
    def revision(self) -> int:
        """The revision to read; 0 for the newest."""
    @property
    def time_ms(self) -> int:
        """The time to read at; 0 for the present."""
    @property
    def forwarded_for(self) -> bytes:
        """The caller of the follower cluster that has forwarded the request."""
    @property
    def forwarded_by(self) -> bytes:
        """The name of that follower cluster."""
    @property
    def adds_data(self) -> bool:
        """Whether it may increase the size of the data."""
    @property
    def response_bytes_max(self) -> int:
        """An upper bound on the total size of the responses, whichever list runs."""
    @property
    def work_us(self) -> int:
        """The same as `command_work_us` of its command."""
    def check(self) -> None:
        """Validate the request and its parts. Raises the same errors as single requests."""
    def without_plain_writes(self) -> bytes | None:
        """Return the request without its lists.

        Returns None unless it has only `success`, with writes of single keys that have neither
        prev_kv nor keep_ttl.
        """
    @property
    def is_new(self) -> bool:
        """Whether versions without TTL support would misinterpret the command."""
    def command(self, time_ms: int) -> bytes:
        """Return the Command for the log, with TTLs starting at *time_ms*."""
    def limit_response(self, bytes_max: int) -> None:
        """Limit the size of the responses. A command that exceeds it fails and changes nothing.

        Commands that return no key-value pairs need no limit.
        """
    def txn(self) -> bytes:
        """Return the encoded Txn without the rest of the request."""

def txn_response(head: bytes, result: bytes) -> bytes:
    """Return *head* with the responses of a CommandResult, as a TxnResponse.

    This and delete_response release the GIL.
    """

def delete_response(head: bytes, result: bytes) -> bytes:
    """Return *head* with the response to a delete in a CommandResult, as a DeleteRangeResponse."""
