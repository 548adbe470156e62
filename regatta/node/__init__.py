"""The node process: startup, ports and shutdown."""
