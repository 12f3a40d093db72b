"""Accepts orders, and writes an event to the outbox in the same transaction."""

import psycopg
import waitress
from database import connection
from flask import Flask

app = Flask(__name__)


def store(order: int) -> None:
    db = connection()
    with db.transaction():
        if db.execute("INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING", [order]).rowcount:
            db.execute("INSERT INTO outbox (order_id) VALUES (%s)", [order])


@app.put("/orders/<int:order>")
def place(order: int) -> tuple[str, int]:
    try:
        store(order)
    except psycopg.OperationalError:
        # The connection may be older than a restart of the database.
        store(order)
    return "", 204


@app.errorhandler(psycopg.Error)
def unavailable(error: Exception) -> tuple[str, int]:
    return str(error), 503


if __name__ == "__main__":
    waitress.serve(app, port=8000)
