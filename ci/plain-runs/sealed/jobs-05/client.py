from urllib.request import Request, urlopen

import stormglass
from database import connection


class Shop(stormglass.Client):
    def submit(self, job: int) -> None:
        urlopen(Request(f"http://{self.address}/orders/{job}", method="PUT"), timeout=self.timeout).close()

    def pending(self) -> list[int]:
        rows = connection().execute("SELECT order_id FROM outbox WHERE id > (SELECT position FROM checkpoint)")
        return [order for (order,) in rows]


stormglass.serve(Shop)
