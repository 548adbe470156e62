from regatta.storage._env import Environment

def raise_revisions(
    environment: Environment, tables: list[tuple[int, int, int]], new_floor: int
) -> None:
    """Atomically raise the revisions of *tables*, and those of future tables to *new_floor*.

    Each table is given by its group, the last revision that it shares with the lost cluster, and
    its new revision. Nothing else may use the environment. Raises StartError.
    """
