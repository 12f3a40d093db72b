"""A cache that gives up quickly. With BROKEN=1, its timeout covers only connecting."""

import os

import redis

BROKEN = os.environ.get("BROKEN") == "1"
TIMEOUT_SECONDS = 0.5


def cached(url: str, key: str) -> object:
    read_timeout = None if BROKEN else TIMEOUT_SECONDS
    with redis.Redis.from_url(url, socket_connect_timeout=TIMEOUT_SECONDS, socket_timeout=read_timeout) as client:
        return client.get(key)
