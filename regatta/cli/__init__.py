"""The command line: `main` runs one of `subcommands`, which share the other packages."""
