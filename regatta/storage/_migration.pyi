from regatta.storage._env import Environment

def update_catalogue(environment: Environment) -> None:
    """Upgrade the catalogue of an earlier version, at the start, before there are readers.

    It gives every table a ``v`` record, an incarnation and its metadata. Raises StartError if the
    environment can't be written or a record is damaged.
    """
