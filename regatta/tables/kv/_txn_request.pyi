from typing import Self, final

def check_fields(message: bytes, more: int = 0) -> None:
    """Raise InvalidArgument for a message with too many fields, including those in groups.

    Even skipping millions of fields takes long. So many *more* are allowed than for most requests.
    """

@final
class TxnBytes:
    """An encoded TxnRequest: decoding 10,000 operations into objects would block the loop."""

    def __new__(cls, message: bytes, operations_max: int = ...) -> Self:
        """Raise InvalidArgument for too many operations, and ValueError for a malformed request.

        *operations_max* limits comparisons and the operations of both lists together. They are
        counted first. A request with far more fields than they can have is refused as well.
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
        """Whether it may read the node's own copy, if it only reads."""
    @property
    def adds_data(self) -> bool:
        """Whether it may increase the size of the data."""
    @property
    def answer_bytes_max(self) -> int:
        """The largest size of the responses to all operations of either list."""
    def check(self) -> None:
        """Check the request and all its parts. Raises the same errors as single calls."""
    @property
    def is_new(self) -> bool:
        """Whether versions without deadlines would misunderstand the command."""
    def command(self, time_ms: int) -> bytes:
        """Return the Command for the log, in which times to live begin at *time_ms*."""
    def bound_answer(self, bytes_max: int) -> None:
        """Limit the size of the responses; above it the command is refused and changes nothing.

        Commands that return no pairs need no limit.
        """
    def txn(self) -> bytes:
        """Return the encoded Txn without the rest of the request."""

def txn_answer(head: bytes, result: bytes) -> bytes:
    """Return *head* with the responses of a CommandResult, as a TxnResponse.

    This and delete_answer release the GIL.
    """

def delete_answer(head: bytes, result: bytes) -> bytes:
    """Return *head* with the response to a delete in a CommandResult, as a DeleteRangeResponse."""
