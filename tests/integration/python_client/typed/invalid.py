"""Mistakes that type checkers must find: exactly the lines that end in `# wrong`."""

import regatta_client
from regatta_client import AsyncTable, Clent, Client, Mirror, Table, pb  # wrong
from regatta_client.aio import AsyncClent  # wrong
from regatta_client.blocking import Clint  # wrong
from regatta_client.errors import NotFond  # wrong
from regatta_client.pb import PutRequst  # wrong

print(Clent, AsyncClent, Clint, NotFond, PutRequst)
print(regatta_client.Mirorr)  # wrong
print(pb.RangeRequst)  # wrong


def use(db: Client, table: Table, mirror: Mirror) -> None:
    Client(timeout=5)  # wrong
    db.tabel("users")  # wrong
    table.put("a", 1)  # wrong
    table["a"] = None  # wrong
    table.update({"a": 1})  # wrong
    table.update({1: "a"})  # wrong
    table.update(table)  # wrong
    print(1 in table)  # wrong
    print(table.get("a").value)  # wrong
    print(table.get("a", b"").decode())  # wrong
    print(table.pop("a", None).decode())  # wrong
    table.txn(when=["a"])  # wrong
    db.session().put(table, "a", "1", if_exists="overwrite")  # wrong
    print(1 in mirror)  # wrong
    print(mirror[1])  # wrong
    print(mirror.get("a", b"").value)  # wrong
    mirror["a"] = b"1"  # wrong


async def use_asyncio(table: AsyncTable) -> None:
    print("a" in table)  # wrong
    print(len(table))  # wrong
    table["a"] = "1"  # wrong
    print(list(table.scan()))  # wrong
    print(table.get("a").value)  # wrong
    with table.watch():  # wrong
        pass
