"""Native handlers for reads and writes, and read snapshots and threads for long reads.

The source of the compiled modules is in the same directory under ext/: ext/regatta/tables/kv.
"""
