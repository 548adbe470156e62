"""Tables and their features: reads and writes, expiry, watches, snapshots and backups."""
