"""The metrics of disk space, as regatta.storage.disk_reserve counts it."""

from prometheus_client.core import GaugeMetricFamily

from regatta.base import limits

DESCRIPTIONS = {
    "size": "Size of the file system, or the maximum size of the file if that is less.",
    "free": "Free space of the file system.",
    "reserve": "Space that only deletes may use.",
    "available": "Space left for writes: free space and free pages, less the reserve.",
}


class DiskGauges:
    """Collects the space for each of a node's two directories."""

    def __init__(self) -> None:
        self.families = {
            name: GaugeMetricFamily(f"regatta_disk_{name}_bytes", text, labels=("environment",))
            for name, text in DESCRIPTIONS.items()
        }

    def add(
        self,
        environment: str,
        free_bytes: int,
        disk_bytes: int,
        reusable_bytes: int,
        map_bytes: int,
    ) -> None:
        """Add the space of an environment; *reusable_bytes* are the free pages inside its file."""
        reserve_bytes = min(
            limits.disk_reserve_bytes_max, int(disk_bytes * limits.disk_reserve_share)
        )
        for name, value in (
            ("size", min(disk_bytes, map_bytes)),
            ("free", free_bytes),
            ("reserve", reserve_bytes),
            ("available", max(free_bytes + reusable_bytes - reserve_bytes, 0)),
        ):
            self.families[name].add_metric((environment,), value)
