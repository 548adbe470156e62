"""The command line: `main` dispatches to `subcommands`; the other packages hold shared code."""
