"""The reasons why a record yields no key and value."""


class Undecodable(Exception):
    """The record is at fault. The message is a clause, such as "its key is null"."""


class Unreadable(Exception):
    """A key or a value does not fit its format or its schema, or that schema does not exist."""


class SchemaUnavailable(Exception):
    """The registry has not delivered the record's schema, but may do so later."""


class Truncate(Exception):
    """The record empties the table."""


class NoChange(Exception):
    """The record is valid, but changes no row. The message is a clause that says why."""
