"""The node process: its start, its ports and its shutdown."""
