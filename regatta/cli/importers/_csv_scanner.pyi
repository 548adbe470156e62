from collections.abc import Sequence
from typing import final

from regatta.cli.importers._scanner import Scanner
from regatta.cli.importers.table_layout import Layout

@final
class CsvScanner(Scanner):
    """Scans rows that end in *end*, and keeps spaces. It warns of backslash escapes in TSV."""

    def __init__(
        self,
        layout: Layout,
        names: Sequence[str],
        end: str,
        *,
        quotes: str,
        allows_bare_quotes: bool,
        labels: Sequence[str],
    ) -> None:
        """*names* are those of the key and value columns; the separator must be ASCII.

        With *labels*, the value is the whole row: see `regatta.cli.importers.whole_rows`.
        """
