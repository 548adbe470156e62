"""How keys, values and transactions are written in arguments, files and output."""
