"""Command-line parsing: flags, hints, examples and node settings."""
