"""Calls the API of the wallets."""

import http.client
import json
from typing import Any

import stormglass


class Wallets(stormglass.Client):
    definite_errors = (ConnectionRefusedError,)

    def _send(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        connection = http.client.HTTPConnection(self.host, self.port, timeout=self.timeout)
        try:
            payload = None if body is None else json.dumps(body)
            connection.request(method, path, payload, {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
        finally:
            connection.close()
        if response.status >= 500 or not text:
            raise OSError(f"status {response.status}")
        return response.status, json.loads(text)

    def open(self, balances: dict[str, int]) -> None:
        self._send("POST", "/wallets", balances)

    def transfer(self, source: str, target: str, amount: int) -> bool:
        status, _ = self._send("POST", "/transfers", {"source": source, "target": target, "amount": amount})
        return status == 201

    def balances(self, accounts: dict[str, None]) -> dict[str, int | None]:
        _, found = self._send("GET", "/wallets")
        return {account: found.get(account) for account in accounts}


stormglass.serve(Wallets)
