"""An API for prices, with a cache. Run this file to create its table."""

import os
from collections.abc import Callable
from typing import Any

import redis
from flask import Flask, request
from redis.backoff import NoBackoff
from redis.retry import Retry
from sqlalchemy import create_engine, text
from sqlalchemy.exc import SQLAlchemyError

Answer = tuple[dict[str, object], int]
CACHE_SECONDS = 600

app = Flask(__name__)
engine = create_engine(os.environ["DATABASE_URL"], pool_pre_ping=True, connect_args={"connect_timeout": 2})
cache = redis.Redis.from_url(
    os.environ["REDIS_URL"], socket_timeout=0.25, socket_connect_timeout=0.25, retry=Retry(NoBackoff(), 0)
)


def optional(command: Callable[..., Any], *arguments: object) -> Any:
    """The API must work without its cache."""
    try:
        return command(*arguments)
    except redis.RedisError as error:
        app.logger.warning("the cache is unavailable (%s)", type(error).__name__)
        return None


@app.errorhandler(SQLAlchemyError)
def unavailable(error: SQLAlchemyError) -> Answer:
    app.logger.warning("the database is unavailable (%s)", type(error).__name__)
    return {"error": "unavailable"}, 503


@app.get("/health")
def health() -> str:
    return "ok"


@app.get("/prices/<item>")
def show(item: str) -> Answer:
    value = optional(cache.get, item)
    if value is None:
        with engine.begin() as db:
            # The lock keeps a change from passing between this read and the write to the cache.
            value = db.scalar(text("SELECT value FROM prices WHERE item = :item FOR SHARE"), {"item": item})
            if value is None:
                return {"error": "not found"}, 404
            optional(cache.setex, item, CACHE_SECONDS, value)
    return {"value": int(value)}, 200


@app.put("/prices/<item>")
def store(item: str) -> Answer:
    statement = text("INSERT INTO prices VALUES (:item, :value) ON CONFLICT (item) DO UPDATE SET value = :value")
    with engine.begin() as db:
        db.execute(statement, {"item": item, "value": request.json["value"]})
        optional(cache.delete, item)
    return {}, 200


if __name__ == "__main__":
    with engine.begin() as connection:
        connection.execute(text("CREATE TABLE IF NOT EXISTS prices (item text PRIMARY KEY, value bigint NOT NULL)"))
