"""Stores settings in PostgreSQL. Writes go to the primary, and the standbys share the reads."""

import random
import time
from typing import Any

import psycopg2
import stormglass


class Settings(stormglass.Client):
    reconnects = False

    def connect(self) -> None:
        primary, *standbys = (node["address"].rpartition(":") for node in self.nodes)
        self.primary = self._open(primary)
        self.standby = self._open(random.choice(standbys))

    def _open(self, address: tuple[str, str, str]) -> Any:
        connection = psycopg2.connect(host=address[0], port=address[2], user="postgres", connect_timeout=2)
        connection.autocommit = True
        return connection

    def write(self, key: str, value: int) -> None:
        with self.primary.cursor() as cursor:
            cursor.execute(
                "INSERT INTO settings VALUES (%s, %s) ON CONFLICT (name) DO UPDATE SET value = excluded.value",
                (key, value),
            )

    def read(self, key: str) -> int | None:
        self._await_standby()
        with self.standby.cursor() as cursor:
            cursor.execute("SELECT value FROM settings WHERE name = %s", (key,))
            row = cursor.fetchone()
        return int(row[0]) if row else None

    def _await_standby(self) -> None:
        with self.primary.cursor() as cursor:
            cursor.execute("SELECT pg_current_wal_flush_lsn()")
            (position,) = cursor.fetchone()
        deadline = time.monotonic() + self.timeout / 2
        with self.standby.cursor() as cursor:
            while time.monotonic() < deadline:
                cursor.execute("SELECT pg_last_wal_replay_lsn() >= %s::pg_lsn", (position,))
                if cursor.fetchone()[0]:
                    return
                time.sleep(0.01)
        raise TimeoutError("the standby is behind the primary")


stormglass.serve(Settings)
