from regatta.storage._env import Environment

META_GROUP: int  # the group of the catalogue itself

def replace_members(
    environment: Environment, membership: bytes, members: bytes, salt: bytes
) -> None:
    """Set the members of all groups and change all tables' incarnations, in one transaction.

    *membership* is an encoded ConfState, *members* the cluster members record, and *salt* 16 random
    bytes. Nothing else may be using the environment. Raises StartError.
    """
