"""What `regatta watch` does with changes: prints them, or runs a command."""
