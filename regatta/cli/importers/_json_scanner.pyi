from typing import final

from regatta.cli.importers._scanner import Scanner

@final
class JsonScanner(Scanner):
    """Scans objects whose field names it has learned. It warns of values that are not strings.

    While *looks_encoded* is true, it and *is_padded* are updated for objects that have the first
    two names as strings, in order, and optionally the third.
    """

    is_in_array: bool  # a comma follows each object
    looks_encoded: bool  # all values are valid base64
    is_padded: bool  # a value ends with =
    def __init__(self, is_whole_row: bool) -> None: ...
    def learn(
        self,
        name: str,
        *,
        is_key: bool = False,
        is_value: bool = False,
        is_ttl: bool = False,
        is_base64: bool = False,
    ) -> None:
        """Declare what a field is used for; by default it is ignored."""
