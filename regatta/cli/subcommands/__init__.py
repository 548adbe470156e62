"""The subcommands of `regatta`, one per module."""
