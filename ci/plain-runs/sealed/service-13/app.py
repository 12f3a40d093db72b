"""An API that meters usage in MariaDB. Run this file to create its table."""

import os
import threading
import time
import uuid
from typing import Any

from flask import Flask, request
from sqlalchemy import URL, create_engine, text
from sqlalchemy.exc import SQLAlchemyError

Answer = tuple[dict[str, object], int]
ATTEMPTS = 3
FAILURES_TO_OPEN = 5
OPEN_SECONDS = 3

app = Flask(__name__)
engine = create_engine(
    URL.create("mysql+pymysql", "root", host=os.environ["DB_HOST"], port=int(os.environ["DB_PORT"])),
    isolation_level="AUTOCOMMIT",
    pool_pre_ping=True,
    pool_timeout=1,
    connect_args={"connect_timeout": 1, "read_timeout": 1, "write_timeout": 1},
)


class Unavailable(Exception):
    pass


class Breaker:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.failures = 0
        self.open_until = 0.0

    def is_open(self) -> bool:
        return time.monotonic() < self.open_until

    def record(self, *, is_success: bool) -> None:
        with self.lock:
            self.failures = 0 if is_success else self.failures + 1
            if self.failures >= FAILURES_TO_OPEN:
                self.open_until = time.monotonic() + OPEN_SECONDS


breaker = Breaker()


def execute(statement: str, **values: object) -> Any:
    """The statement must be idempotent, because an attempt that failed may have had its effect."""
    for attempt in range(ATTEMPTS):
        time.sleep(0.1 * attempt)
        if breaker.is_open():
            break
        try:
            with engine.connect() as db:
                result = db.execute(text(statement), values)
                value = result.scalar() if result.returns_rows else None
        except SQLAlchemyError as error:
            app.logger.warning("the database is unavailable (%s)", type(error).__name__)
            breaker.record(is_success=False)
        else:
            breaker.record(is_success=True)
            return value
    raise Unavailable


@app.errorhandler(Unavailable)
def unavailable(_error: Unavailable) -> Answer:
    return {"error": "unavailable"}, 503


@app.get("/health")
def health() -> str:
    return "ok"


@app.post("/meters/<name>")
def record(name: str) -> Answer:
    statement = "INSERT INTO billing.records VALUES (:id, :name, :amount) ON DUPLICATE KEY UPDATE id = id"
    execute(statement, id=uuid.uuid4().hex, name=name, amount=request.json["amount"])
    return {}, 200


@app.get("/meters/<name>")
def show(name: str) -> Answer:
    return {"total": int(execute("SELECT SUM(amount) FROM billing.records WHERE meter = :name", name=name) or 0)}, 200


if __name__ == "__main__":
    execute("CREATE DATABASE IF NOT EXISTS billing")
    execute(
        "CREATE TABLE IF NOT EXISTS billing.records"
        " (id char(32) PRIMARY KEY, meter varchar(64) NOT NULL, amount int NOT NULL, KEY (meter, amount))"
    )
