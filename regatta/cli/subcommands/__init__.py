"""The subcommands of `regatta`, one in each module."""
