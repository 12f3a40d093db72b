"""An API for signups, with a rate limit. Run this file to create its table."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

from fastapi import Body, Depends, FastAPI, HTTPException, Request
from fastapi.responses import JSONResponse
from redis import RedisError
from redis.asyncio import Redis
from sqlalchemy import create_engine, text
from sqlalchemy.exc import SQLAlchemyError

REQUESTS_PER_SECOND = 5000
COUNT_REQUEST = """
local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], 1000) end
return count
"""

engine = create_engine(os.environ["DATABASE_URL"], pool_pre_ping=True, connect_args={"connect_timeout": 2})
limits = Redis.from_url(os.environ["REDIS_URL"], socket_timeout=1, socket_connect_timeout=1)


@asynccontextmanager
async def lifespan(api: FastAPI) -> AsyncIterator[None]:
    api.state.script = await limits.script_load(COUNT_REQUEST)
    yield
    await limits.aclose()


app = FastAPI(lifespan=lifespan)


@app.exception_handler(RedisError)
@app.exception_handler(SQLAlchemyError)
def unavailable(_request: Request, error: Exception) -> JSONResponse:
    return JSONResponse({"error": type(error).__name__}, status_code=503)


async def limit_rate(request: Request) -> None:
    if await limits.evalsha(app.state.script, 1, f"rate:{request.client.host}") > REQUESTS_PER_SECOND:
        raise HTTPException(429)


@app.post("/signups", status_code=201, dependencies=[Depends(limit_rate)])
def create(number: Annotated[int, Body(embed=True, alias="id")]) -> dict[str, int]:
    with engine.begin() as db:
        db.execute(text("INSERT INTO signups VALUES (:id) ON CONFLICT DO NOTHING"), {"id": number})
    return {"id": number}


@app.get("/signups")
def index() -> list[int]:
    with engine.connect() as db:
        return list(db.scalars(text("SELECT id FROM signups")))


if __name__ == "__main__":
    with engine.begin() as connection:
        connection.execute(text("CREATE TABLE IF NOT EXISTS signups (id bigint PRIMARY KEY)"))
