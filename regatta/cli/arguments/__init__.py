"""How the command line is read: flags, examples, and the settings of a node."""
