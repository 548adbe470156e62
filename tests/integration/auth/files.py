"""ACL files for tests, and the header that authenticates a subject."""

from hashlib import sha256
from pathlib import Path

import yaml

Headers = list[tuple[bytes, bytes]]
TOKENS = ("reader", "writer", "keeper", "operator")

# Grants by subject. Each subject's token is its own name.
GRANTS: dict[str, list[dict[str, object]]] = {
    "reader": [{"rights": "read", "table": "orders", "key-prefix": "eu/"}],
    "writer": [{"rights": ["write"], "table-prefix": "ord"}],
    "keeper": [{"rights": "admin", "table-prefix": "tmp"}],
    "operator": [{"rights": ["read", "write", "admin"]}],
}


def subject(grants: list[dict[str, object]], token: str = "", cn: str = "") -> dict[str, object]:
    """Return a subject's entry for an ACL file."""
    found: dict[str, object] = {"grants": grants}
    if token:
        found["token-sha256"] = sha256(token.encode()).hexdigest()
    if cn:
        found["cn"] = cn
    return found


def write(path: Path, subjects: dict[str, dict[str, object]]) -> Path:
    """Write an ACL file atomically."""
    new = path.with_suffix(".new")
    new.write_text(yaml.safe_dump(subjects))
    return new.replace(path)


def write_all(path: Path) -> Path:
    """Write an ACL file with the subjects in GRANTS."""
    return write(path, {name: subject(grants, name) for name, grants in GRANTS.items()})


def bearer(token: str) -> Headers:
    """Return the authorization header for *token*, or no headers if it is empty."""
    return [(b"authorization", b"Bearer " + token.encode())] if token else []
