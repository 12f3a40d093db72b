"""A checker program: no client may read a smaller number than it read before."""

import json
import sys

greeting = json.loads(input())
last: dict[tuple[int, str], tuple[int, int | None]] = {}
evidence = []
for event in map(json.loads, sys.stdin):
    if event["type"] == "ok" and event["f"] == "read":
        client, key, number = event["process"], event["value"][0], event["value"][1] or 0
        earlier, index = last.get((client, key), (0, None))
        if number < earlier:
            reason = f"Client {client} read {earlier} and then {number}"
            operations = [index, event["index"]]
            evidence.append({"anomaly": "number-decreased", "reason": reason, "key": key, "operations": operations})
        last[client, key] = number, event["index"]
print(json.dumps({"verdict": "invalid" if evidence else "valid", "evidence": evidence, "conclusive": True}))
