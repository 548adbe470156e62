"""Increments a counter with compare-and-swap, which is safe with concurrent clients."""

from regatta_client import Client, Key, Put, Table


def visit(table: Table) -> int:
    """Count a visit and return the new total. Retry if another client has changed it meanwhile."""
    while True:
        old = table.get("visits")
        count = int(old.value) + 1 if old else 1
        put = [Put("visits", str(count))]
        if old:
            done = table.txn(when=[Key("visits") == old.value], then=put).succeeded
        else:
            done = not table.txn(when=[Key("visits").exists()], otherwise=put).succeeded
        if done:
            return count


if __name__ == "__main__":
    with Client("https://localhost:8443", ca="server.crt") as db:
        print("Visits:", visit(db.table("hello")))
