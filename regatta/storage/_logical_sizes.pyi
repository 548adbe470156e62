from regatta.storage._env import Environment

def measure_tables(environment: Environment) -> None:
    """Store the missing logical sizes of tables, restores and snapshot transfers.

    Call at startup. It reads all their records, and skips damaged tables. Raises StartError.
    """
