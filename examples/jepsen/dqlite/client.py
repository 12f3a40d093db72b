"""Turns the operations of `append`, `bank` and `set` into SQL transactions."""

import json
from http.client import HTTPConnection
from typing import Any

import stormglass

TABLES = [
    "CREATE TABLE IF NOT EXISTS lists (name TEXT, element INTEGER)",
    "CREATE TABLE IF NOT EXISTS accounts (name TEXT PRIMARY KEY, balance INTEGER CHECK (balance >= 0))",
]
READ = "SELECT element FROM lists WHERE name = ? ORDER BY rowid"
APPEND = "INSERT INTO lists VALUES (?, ?)"
CREDIT = "UPDATE accounts SET balance = balance + ? WHERE name = ?"


class Dqlite(stormglass.Client):
    reconnects = False

    def connect(self) -> None:
        self.server = HTTPConnection(self.host, self.port, timeout=self.timeout)
        self.server.connect()

    def run(self, *statements: tuple[Any, ...]) -> list[list[Any]]:
        everything = [(table,) for table in TABLES] + list(statements)
        self.server.request("POST", "/txn", json.dumps([{"sql": sql, "args": args} for sql, *args in everything]))
        response = self.server.getresponse()
        text = response.read().decode().strip()
        match response.status:
            case 200:
                return list(json.loads(text)[len(TABLES) :])
            case 409:
                raise stormglass.Contention(text)
            case 422:
                raise stormglass.Fail("insufficient funds")
            case 503:
                raise stormglass.Fail(text)
        raise OSError(text)

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        found = self.run(*[(READ, key) if f == "r" else (APPEND, key, element) for f, key, element in steps])
        return [[f, key, rows if f == "r" else element] for (f, key, element), rows in zip(steps, found, strict=True)]

    def add(self, element: int) -> None:
        self.run((APPEND, "set", element))

    def read_all(self) -> list[int]:
        return self.run((READ, "set"))[0]

    def open(self, balances: dict[str, int]) -> None:
        self.run(*[("INSERT OR IGNORE INTO accounts VALUES (?, ?)", *account) for account in balances.items()])

    def transfer(self, source: str, target: str, amount: int) -> bool:
        debit, credit = (CREDIT, -amount, source), (CREDIT, amount, target)
        if self.options["transfers"] == "atomic":
            self.run(debit, credit)
        else:
            self.run(debit)
            self.run(credit)
        return True

    def balances(self, accounts: dict[str, None]) -> dict[str, int | None]:
        found = self.run(*[("SELECT balance FROM accounts WHERE name = ?", name) for name in accounts])
        return {name: rows[0] if rows else None for name, rows in zip(accounts, found, strict=True)}


stormglass.serve(Dqlite)
