"""Stores settings in PostgreSQL. Writes go to the primary, and the standbys share the reads."""

import random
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
        with self.standby.cursor() as cursor:
            cursor.execute("SELECT value FROM settings WHERE name = %s", (key,))
            row = cursor.fetchone()
        return int(row[0]) if row else None


stormglass.serve(Settings)
