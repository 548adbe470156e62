"""Finds the closest known name for "Did you mean ...?" hints."""

from collections.abc import Iterable


def closest(name: str, candidates: Iterable[str], cutoff: float) -> str | None:
    """Return the candidate most similar to *name*, or None if none reaches *cutoff*.

    Similarity ranges from 0 (nothing in common) to 1 (identical).
    """
    import difflib  # Imported here to keep startup fast: valid input rarely needs it.

    matches = difflib.get_close_matches(name, list(candidates), n=1, cutoff=cutoff)
    return matches[0] if matches else None
