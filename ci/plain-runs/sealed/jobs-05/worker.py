"""Follows the outbox, and sends a confirmation for each order."""

import logging
import sys
import time

import psycopg
import stormglass
from database import connection

SCHEMA = """
CREATE TABLE orders (id bigint PRIMARY KEY);
CREATE TABLE outbox (id bigserial PRIMARY KEY, order_id bigint NOT NULL);
CREATE TABLE checkpoint (position bigint NOT NULL);
INSERT INTO checkpoint VALUES (0);
"""
NEW_EVENTS = "SELECT id, order_id FROM outbox WHERE id > (SELECT position FROM checkpoint) ORDER BY id LIMIT 100"
POLL_SECONDS = 0.5
log = logging.getLogger("worker")


def send_batch() -> int:
    db = connection()
    events = db.execute(NEW_EVENTS).fetchall()
    for _, order in events:
        with stormglass.job(order):
            print("confirming order", order)
    if events:
        db.execute("UPDATE checkpoint SET position = %s", [events[-1][0]])
    return len(events)


def follow() -> None:
    while True:
        try:
            if send_batch() == 100:
                continue
        except psycopg.Error as error:
            log.warning("cannot use the database: %s", error)
        time.sleep(POLL_SECONDS)


if sys.argv[1:] == ["migrate"]:
    connection().execute(SCHEMA)
else:
    follow()
