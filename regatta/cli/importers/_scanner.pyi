from typing_extensions import disjoint_base

from regatta.cli.formats._puts import Puts
from regatta.cli.importers.text_stream import Text

@disjoint_base
class Scanner:
    """Converts the usual rows of a format in bulk, and leaves all others to its Python reader.

    Each format has one warning that is too frequent to leave to that reader. Rows that cause it are
    declined until *may_warn* is set, so that the reader notes the first one's line.
    """

    may_warn: bool
    def scan(self, text: Text) -> Puts | None:
        """Consume rows that are in the buffer; return None if the next row is declined."""

    @property
    def line_count(self) -> int:
        """The number of line endings that the last scan consumed."""

    @property
    def warning_count(self) -> int:
        """How often the rows of the last scan cause the format's warning."""
