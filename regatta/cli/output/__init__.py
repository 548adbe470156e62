"""What commands print: results on standard output, progress and questions on standard error."""
