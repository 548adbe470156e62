from regatta.storage._env import Environment

def read_outcome(environment: Environment, group: int, index: int) -> bytes:
    """Return the marks of an applied entry, b"" if all are MARK_DONE.

    Raises DataLoss if the record is damaged.
    """
