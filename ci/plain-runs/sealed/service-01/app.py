"""An API for settings. Run this file to create its table."""

import os

from flask import Flask, request
from sqlalchemy import create_engine, text
from sqlalchemy.exc import SQLAlchemyError

Answer = tuple[dict[str, object], int]

app = Flask(__name__)
engine = create_engine(
    os.environ["DATABASE_URL"],
    isolation_level="AUTOCOMMIT",
    pool_pre_ping=True,
    pool_timeout=2,
    connect_args={"connect_timeout": 2, "tcp_user_timeout": 3000, "keepalives_idle": 2, "keepalives_interval": 1},
)


@app.errorhandler(SQLAlchemyError)
def unavailable(error: SQLAlchemyError) -> Answer:
    app.logger.warning("the database is unavailable (%s)", type(error).__name__)
    return {"error": "unavailable"}, 503


@app.get("/health")
def health() -> str:
    return "ok"


@app.get("/settings/<name>")
def show(name: str) -> Answer:
    with engine.connect() as db:
        value = db.scalar(text("SELECT value FROM settings WHERE name = :name"), {"name": name})
    return ({"error": "not found"}, 404) if value is None else ({"value": value}, 200)


@app.put("/settings/<name>")
def store(name: str) -> Answer:
    statement = text("INSERT INTO settings VALUES (:name, :value) ON CONFLICT (name) DO UPDATE SET value = :value")
    with engine.connect() as db:
        db.execute(statement, {"name": name, "value": request.json["value"]})
    return {}, 200


@app.patch("/settings/<name>")
def replace(name: str) -> Answer:
    statement = text("UPDATE settings SET value = :value WHERE name = :name AND value = :expected")
    with engine.connect() as db:
        changed = db.execute(statement, {**request.json, "name": name}).rowcount
    return ({}, 200) if changed else ({"error": "another value"}, 409)


if __name__ == "__main__":
    with engine.connect() as connection:
        connection.execute(text("CREATE TABLE IF NOT EXISTS settings (name text PRIMARY KEY, value bigint NOT NULL)"))
