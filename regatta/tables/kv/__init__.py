"""Native handlers for reads and writes, and snapshots and threads for long reads."""
