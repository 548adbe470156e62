"""Building blocks that know nothing of tables or clusters: errors, limits, time, encodings."""
