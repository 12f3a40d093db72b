"""A set of numbers in SQLite, in WAL mode."""

import sqlite3


class SqliteStore:
    def __init__(self, synchronous: str) -> None:
        self.database = sqlite3.connect("set.db", isolation_level=None, check_same_thread=False)
        # Frequent checkpoints make their file operations common.
        for setting in (f"synchronous={synchronous}", "journal_mode=wal", "wal_autocheckpoint=100"):
            self.database.execute(f"PRAGMA {setting}")
        self.database.execute("CREATE TABLE IF NOT EXISTS elements (element INTEGER PRIMARY KEY)")

    def add(self, element: int) -> None:
        self.database.execute("INSERT OR IGNORE INTO elements VALUES (?)", (element,))

    def elements(self) -> list[int]:
        return [element for (element,) in self.database.execute("SELECT element FROM elements")]
