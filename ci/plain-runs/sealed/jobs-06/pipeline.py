"""Relays the outbox to a Redis stream, and writes one invoice for each order.

After a connection error, the relay and the worker exit, and their supervisor starts them again.
"""

import logging
import os
import sys
import time
import uuid

import psycopg
import redis
import stormglass
from database import connection

SCHEMA = """
CREATE TABLE orders (id bigint PRIMARY KEY);
CREATE TABLE outbox (id bigserial PRIMARY KEY, order_id bigint NOT NULL);
CREATE TABLE invoices (order_id bigint PRIMARY KEY);
"""
TAKE = """
DELETE FROM outbox WHERE id IN (SELECT id FROM outbox ORDER BY id LIMIT 200 FOR UPDATE SKIP LOCKED) RETURNING order_id
"""
STREAM = "orders"
GROUP = "billing"
MAX_IDLE_MS = 8000
log = logging.getLogger("pipeline")
broker = redis.Redis.from_url(os.environ["BROKER"], decode_responses=True, socket_timeout=4, socket_connect_timeout=4)


def migrate() -> None:
    connection().execute(SCHEMA)
    broker.xgroup_create(STREAM, GROUP, "0", mkstream=True)


def relay() -> None:
    db = connection()
    while True:
        with db.transaction():
            orders = db.execute(TAKE).fetchall()
            batch = broker.pipeline()
            for (order,) in orders:
                batch.xadd(STREAM, {"order": order})
            batch.execute()
        if len(orders) < 200:
            time.sleep(0.2)


def work() -> None:
    db = connection()
    name = uuid.uuid4().hex
    while True:
        entries = broker.xautoclaim(STREAM, GROUP, name, MAX_IDLE_MS, count=100)[1]
        for _, fresh in broker.xreadgroup(GROUP, name, {STREAM: ">"}, count=20, block=500):
            entries += fresh
        for entry, fields in entries:
            order = int(fields["order"])
            with stormglass.job(order) as attempt:
                if not db.execute("INSERT INTO invoices VALUES (%s) ON CONFLICT DO NOTHING", [order]).rowcount:
                    attempt.skip()
            broker.pipeline().xack(STREAM, GROUP, entry).xdel(STREAM, entry).execute()


if __name__ == "__main__":
    try:
        {"migrate": migrate, "relay": relay, "work": work}[sys.argv[1]]()
    except (psycopg.Error, redis.RedisError) as error:
        log.warning("stopping, because a connection is unusable: %s", error)
        sys.exit(1)
