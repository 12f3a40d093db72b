from urllib.request import Request, urlopen

import psycopg
import stormglass
from database import connection
from pipeline import STREAM, broker


def orders_in(table: str) -> list[int]:
    query = f"SELECT order_id FROM {table}"
    try:
        rows = connection().execute(query)
    except psycopg.OperationalError:
        rows = connection().execute(query)
    return [order for (order,) in rows]


class Shop(stormglass.Client):
    def submit(self, job: int) -> None:
        urlopen(Request(f"http://{self.address}/orders/{job}", method="PUT"), timeout=self.timeout).close()

    def pending(self) -> list[int]:
        # An order moves from the outbox to the stream, so this order of reads misses none.
        waiting = orders_in("outbox")
        return sorted({*waiting, *(int(fields["order"]) for _, fields in broker.xrange(STREAM))})

    def effects(self) -> list[int]:
        return orders_in("invoices")


stormglass.serve(Shop)
