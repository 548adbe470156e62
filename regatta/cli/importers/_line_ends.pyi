def count_line_ends(text: str, end: int | None = None) -> int:
    """Return the same as the function in `regatta.base.saved_text`, faster."""
