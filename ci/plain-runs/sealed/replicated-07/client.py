"""Keeps values in etcd, through its JSON gateway."""

import base64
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

    def read(self, key: str) -> int | None:
        found = self._call("range", {"key": encode(key)}).get("kvs")
        return int(base64.b64decode(found[0]["value"])) if found else None

    def write(self, key: str, value: int) -> None:
        self._call("put", {"key": encode(key), "value": encode(value)})

    def cas(self, key: str, old: int, new: int) -> bool:
        compare = {"key": encode(key), "target": "VALUE", "value": encode(old)}
        put = {"requestPut": {"key": encode(key), "value": encode(new)}}
        return bool(self._call("txn", {"compare": [compare], "success": [put]}).get("succeeded"))


stormglass.serve(Store)
