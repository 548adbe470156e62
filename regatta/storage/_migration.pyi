from regatta.storage._env import Environment

def update_catalogue(environment: Environment) -> None:
    """Upgrade the catalogue of an earlier version. Call at startup, before there are readers.

    It gives every table a ``v`` record, an incarnation and its metadata. Raises StartError if the
    environment cannot be written or a record is damaged.
    """
