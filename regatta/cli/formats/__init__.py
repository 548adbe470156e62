"""Text formats for keys, values and transactions in arguments, files and output."""
