"""The client program that Stormglass drives. It logs each call as the caller saw it."""

import os
import time
from typing import Any

import stormglass
from instance import Instance
from library import Library, Refused

READS = ("read", "elements", "effects", "pending", "watch")
ME = Instance("client", f"client-{os.getpid()}")


class Shop(stormglass.Client):
    reconnects = ME.settings["reconnects"]

    def connect(self) -> None:
        self.library = Library(ME, (self.host, self.port), is_first=self.greeting["process"] == 0)

    def _call(self, operation: str, *arguments: object) -> Any:
        call = {"operation": operation, "arguments": arguments, "began": time.monotonic(), "server": self.home}
        if operation not in READS:
            ME.log("asked", **call)
        path = "/" + "/".join(map(str, (operation, *arguments)))
        try:
            value = self.library.request("GET" if operation in READS else "POST", path)
        except Refused as error:
            ME.log("answered", **call, outcome="fail", value=None)
            if error.status == 412:
                return False
            if error.reason == "sold out":
                raise stormglass.Contention(str(error)) from error
            raise stormglass.Fail(str(error)) from error
        except OSError:
            ME.log("answered", **call, outcome="info", value=None)
            raise
        ME.log("answered", **call, outcome="ok", value=value)
        return value

    def submit(self, job: int) -> None:
        self._call("submit", job)

    def pending(self) -> Any:
        return self._call("pending")

    def add(self, element: int) -> None:
        self._call("add", element)

    def read_all(self) -> Any:
        return self._call("elements")

    def read(self, key: str) -> Any:
        return self._call("read", key)

    def write(self, key: str, value: int) -> None:
        self._call("write", key, value)

    def cas(self, key: str, old: int, new: int) -> bool:
        return self._call("cas", key, old, new) is not False

    def increment(self, key: str, amount: int) -> None:
        self._call("increment", key, amount)

    def order(self) -> None:
        price = self._call("order")
        assert price > 0, "an order has a price"

    def refund(self) -> None:
        self._call("refund")

    def coupon(self) -> None:
        self._call("coupon")

    def await_stock(self, number: int) -> Any:
        return self._call("watch", number)


class ShopWithEffects(Shop):
    def effects(self) -> Any:
        return self._call("effects")


if __name__ == "__main__":
    stormglass.serve(ShopWithEffects if ME.settings["lists_effects"] else Shop)
