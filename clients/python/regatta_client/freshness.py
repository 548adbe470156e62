"""The metadata with which a read states how fresh its data must be.

A minimum revision comes first, and a maximum age last.
"""

from regatta_client import features
from regatta_client.arguments import check_seconds
from regatta_client.features import Feature
from regatta_client.settings import Metadata

MIN_REVISION, MAX_AGE = "regatta-min-revision", "regatta-max-age"
END_TO_END = "; end-to-end"
age_s_max = 999_999_999  # the most that a node accepts


def end_to_end_age(max_age_s: float | None) -> tuple[str, str]:
    """Return the header of an age that counts from the cluster that accepts the writes.

    Raises ValueError or TypeError.
    """
    if max_age_s is None:
        raise ValueError("`end_to_end` needs `max_age_s`")
    check_seconds("max_age_s", max_age_s)
    # The number must be valid, because a rejected header is taken to mean that the node is too old.
    if not max_age_s >= 0:
        raise ValueError(f"`max_age_s` must be 0 or more, got {max_age_s}")
    return MAX_AGE, f"{min(abs(max_age_s), age_s_max):f}{END_TO_END}"


def feature_of(needs: Metadata) -> Feature | None:
    """Return the feature that a node must support to serve a read with this metadata."""
    if not needs or needs[-1][0] != MAX_AGE:
        return None
    is_end_to_end = needs[-1][1].endswith(END_TO_END)
    return features.END_TO_END_READS if is_end_to_end else features.MAX_AGE_READS


def unmet_by_linearizable(needs: Metadata) -> Metadata:
    """Return the requirements that a read still has after it is made linearizable."""
    return needs[-1:] if feature_of(needs) is features.END_TO_END_READS else ()
