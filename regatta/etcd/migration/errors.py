"""The errors of a migration."""

from regatta.base.errors import StartError


class MigrationError(StartError):
    """etcd cannot be copied. *code* names the gRPC status, if a call to etcd has failed."""

    def __init__(self, problem: str, remedy: str = "", code: str = "") -> None:
        super().__init__(problem, remedy)
        self.code = code


class ResponseTooLarge(MigrationError):
    """A response of etcd exceeds the size that the client accepts."""


def about_key(key: bytes, problem: str) -> str:
    """Return a sentence about a key. A long key is shortened."""
    shown = key[:200].decode(errors="backslashreplace") + ("..." if len(key) > 200 else "")
    return f'key "{shown}" {problem}'


def reject_key(problem: str) -> None:
    """Raise the error for a key that cannot be copied."""
    raise MigrationError(problem, "Change or delete the key in etcd; --dry-run lists all of them.")
