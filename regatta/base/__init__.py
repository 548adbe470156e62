"""Building blocks independent of tables and clusters: errors, limits, time, encodings."""
