"""The parts of the file that `regatta report` writes."""
