"""Checks whether a client can connect to a node."""

from pathlib import Path

from regatta_client import Client
from testing.waiting import TIMEOUT_S


def reaches(address: str, **options: str | float | Path | None) -> bool:
    with Client(address, **{"timeout_s": TIMEOUT_S} | options) as db:  # type: ignore[arg-type]
        return db.table("orders").put("eu/1", "value").revision > 0
