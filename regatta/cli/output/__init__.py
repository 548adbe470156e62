"""Command output: results on standard output, progress and prompts on standard error."""
