from collections.abc import Callable, Iterable
from typing import Any, final

@final
class AvroType:
    """A type of an Avro schema, which reads values of that type."""

    def __new__(
        cls,
        kind: str,
        names: Iterable[str] = (),
        parts: Iterable[AvroType] = (),
        size: int = 0,
        convert: Callable[[Any], Any] | None = None,
    ) -> AvroType:
        """*kind* is Avro's name for it, or "union". *convert* is applied to each value."""
    @property
    def names(self) -> list[str]:
        """The fields of a record, or the symbols of an enum."""
    @property
    def parts(self) -> list[AvroType]:
        """The types of a record's fields, of a union's members, or of the items of a collection."""
    def read(self, data: bytes, may_have_rest: bool = False) -> Any:
        """Return the value in *data*. Raises Unreadable, ValueError and the errors of *convert*."""
