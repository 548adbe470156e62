"""Counters and histograms that the parts of a node update.

They have no locks and no names, so that counting is cheap. `admin.metrics` exports them as named
metrics.

The source of the compiled modules is in the same directory under ext/ (ext/regatta/base/measure).
"""

from regatta.base.measure._histogram import Histogram
from regatta.base.measure._native_counters import NativeCalls
from regatta.base.measure.call_counters import CallCounts, call_bounds_s
from regatta.base.measure.lateness import Lateness, late_bounds_s

__all__ = [
    "CallCounts",
    "Histogram",
    "Lateness",
    "NativeCalls",
    "call_bounds_s",
    "disk_bounds_s",
    "late_bounds_s",
]

# For syncs and batches of the storage threads.
disk_bounds_s = (
    *(0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05),
    *(0.1, 0.25, 0.5, 1.0, 2.5, 10.0),
)
