def sort_pairs(
    pages: list[bytes], target: int, is_descending: bool, limit: int, keys_only: bool
) -> bytes:
    """Return the sorted field `kvs` of some encoded RangeResponses.

    *target* is a SortTarget, and a *limit* of 0 stands for none. Equal keys keep their order.
    *keys_only* omits the values.
    """
