"""Keeps counters in etcd. Each increment leaves a receipt, so that it is safe to repeat."""

import base64
import uuid
from typing import Any

import requests
import stormglass

ATTEMPT_SECONDS = 0.5


def encode(text: object) -> str:
    return base64.b64encode(str(text).encode()).decode()


class Store(stormglass.Client):
    reconnects = False

    def connect(self) -> None:
        self.session = requests.Session()
        self.session.trust_env = False
        self.members = [self.address, *(node["address"] for node in self.nodes if node["address"] != self.address)]

    def _call(self, method: str, body: dict[str, Any]) -> Any:
        """Tries the next member if one is unavailable."""
        for _ in self.members:
            try:
                answer = self.session.post(f"http://{self.members[0]}/v3/kv/{method}", json=body, timeout=ATTEMPT_SECONDS)
                answer.raise_for_status()
                return answer.json()
            except requests.RequestException:
                self.members = [*self.members[1:], self.members[0]]
        raise ConnectionError("no member of etcd is available")

    def _get(self, key: str) -> tuple[int, str]:
        found = self._call("range", {"key": encode(key)}).get("kvs")
        return (int(base64.b64decode(found[0]["value"])), found[0]["mod_revision"]) if found else (0, "0")

    def read(self, key: str) -> int:
        return self._get(key)[0]

    def increment(self, key: str, amount: int) -> None:
        receipt = encode(f"receipts/{uuid.uuid4()}")
        for _ in range(20):
            total, revision = self._get(key)
            transaction = {
                "compare": [
                    {"key": encode(key), "target": "MOD", "mod_revision": revision},
                    {"key": receipt, "target": "VERSION", "version": "0"},
                ],
                "success": [
                    {"requestPut": {"key": encode(key), "value": encode(total + amount)}},
                    {"requestPut": {"key": receipt, "value": encode(amount)}},
                ],
                "failure": [{"requestRange": {"key": receipt}}],
            }
            answer = self._call("txn", transaction)
            if answer.get("succeeded") or answer["responses"][0]["response_range"].get("kvs"):
                return
        # The counter has changed since each attempt, so no late copy of an attempt can succeed.
        raise stormglass.Contention("other clients changed the counter")


stormglass.serve(Store)
