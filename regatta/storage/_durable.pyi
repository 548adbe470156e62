from typing import final

@final
class DurableCount:
    """The number of durable items in a node's log, which the data thread must not get ahead of."""
