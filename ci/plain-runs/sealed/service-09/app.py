"""An API that meters usage in Redis."""

import os

import redis
from flask import Flask, request

Answer = tuple[dict[str, object], int]

app = Flask(__name__)
store = redis.Redis(os.environ["REDIS_HOST"], int(os.environ["REDIS_PORT"]), socket_timeout=2, socket_connect_timeout=2)


@app.errorhandler(redis.RedisError)
def unavailable(error: redis.RedisError) -> Answer:
    app.logger.warning("Redis is unavailable (%s)", type(error).__name__)
    return {"error": "unavailable"}, 503


@app.get("/health")
def health() -> str:
    return "ok"


@app.post("/meters/<name>")
def record(name: str) -> Answer:
    return {"total": store.incrby(f"meter:{name}", request.json["amount"])}, 200


@app.get("/meters/<name>")
def show(name: str) -> Answer:
    return {"total": int(store.get(f"meter:{name}") or 0)}, 200
