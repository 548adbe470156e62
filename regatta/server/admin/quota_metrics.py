"""The metrics of table quotas."""

from collections.abc import Sequence

from prometheus_client.core import GaugeMetricFamily

from regatta.tables.engine import TableState


class QuotaGauges:
    """Collects the quotas of tables. Followed tables are left out: theirs are not enforced."""

    def __init__(self, of_table: Sequence[str]) -> None:
        labels = (*of_table, "resource")
        self.families = (
            GaugeMetricFamily("regatta_table_quota", "Limit on bytes or keys.", labels=labels),
            GaugeMetricFamily(
                "regatta_table_quota_used_ratio", "Share of a quota that is used.", labels=labels
            ),
        )

    def add(self, table: TableState, labels: Sequence[str]) -> None:
        """Add the quotas of one table, if it has any."""
        limit, used = self.families
        options = table.meta.options
        for resource, quota, count in (
            ("bytes", options.quota_bytes, table.charged_bytes),
            ("keys", options.quota_keys, table.key_count),
        ):
            if quota and table.meta.upstream is None:
                limit.add_metric((*labels, resource), quota)
                used.add_metric((*labels, resource), count / quota)
