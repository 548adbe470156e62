"""Keeps a copy of the table `users` in SQLite, and applies each change exactly once."""

import sqlite3

from regatta_client import Client

copy = sqlite3.connect("copy.db")
copy.execute("CREATE TABLE IF NOT EXISTS users (key BLOB PRIMARY KEY, value BLOB)")
copy.execute("CREATE TABLE IF NOT EXISTS reached (id INTEGER PRIMARY KEY, position TEXT)")
(since,) = copy.execute("SELECT max(position) FROM reached").fetchone()

with Client("https://localhost:8443", ca="hack/server.crt") as db:
    for update in db.table("users").watch(since=since, state=True).updates():
        if update.kind == "state-begin":
            copy.execute("DELETE FROM users")
        for change in update.changes:
            if change.value is not None:
                copy.execute("REPLACE INTO users VALUES (?, ?)", (change.key, change.value))
            elif change.range_end is None:
                copy.execute("DELETE FROM users WHERE key = ?", (change.key,))
            else:  # a range without an end has the range_end b"\0"
                copy.execute(
                    "DELETE FROM users WHERE key >= ?1 AND (key < ?2 OR ?2 = x'00')",
                    (change.key, change.range_end),
                )
        copy.execute("REPLACE INTO reached VALUES (1, ?)", (str(update.position),))
        copy.commit()
