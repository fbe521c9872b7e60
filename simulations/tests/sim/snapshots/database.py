"""Uses an SQLite database in WAL mode. Answers each line `VERB PATH` with its rows, or a fault."""

import sqlite3
import sys

connections: dict[str, sqlite3.Connection] = {}


def obey(verb: str, path: str) -> str:
    if path not in connections:
        connections[path] = sqlite3.connect(path, isolation_level=None)
    database = connections[path]
    if verb == "check":
        (verdict,) = database.execute("pragma integrity_check").fetchone()
        if verdict != "ok":
            return repr(verdict)
    else:
        database.executescript("""
            pragma page_size = 512;
            pragma journal_mode = wal;
            create table if not exists notes (text unique);
        """)
        if verb == "checkpoint":
            database.execute("pragma wal_checkpoint(truncate)")
        database.execute("insert into notes select printf('%300d', count(*)) from notes")
    (rows,) = database.execute("select count(*) from notes").fetchone()
    if verb in ("check", "close"):
        connections.pop(path).close()
    return str(rows)


for line in sys.stdin:
    try:
        print(obey(*line.rstrip("\n").split(" ", 1)), flush=True)
    except sqlite3.Error as error:
        print(repr(error), flush=True)
