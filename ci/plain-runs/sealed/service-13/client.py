"""Calls the API that meters usage."""

import http.client
import json
from typing import Any

import stormglass


class Meters(stormglass.Client):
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

    def increment(self, key: str, amount: int) -> None:
        self._send("POST", f"/meters/{key}", {"amount": amount})

    def read(self, key: str) -> int:
        return int(self._send("GET", f"/meters/{key}")[1]["total"])


stormglass.serve(Meters)
