"""Gives each thread one connection to PostgreSQL."""

import os
import threading
from typing import Any

import psycopg

_local = threading.local()


def connection() -> psycopg.Connection[Any]:
    if not hasattr(_local, "db") or _local.db.closed:
        _local.db = psycopg.connect(
            f"postgresql://postgres@{os.environ['DATABASE']}/postgres",
            autocommit=True,
            connect_timeout=3,
            options="-c idle_in_transaction_session_timeout=10s",
        )
    return _local.db
