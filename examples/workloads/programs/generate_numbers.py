"""A generator program: client 0 writes increasing numbers, and the other clients read them."""

import json
import sys

greeting = json.loads(input())
print(json.dumps({"phases": ["final"], "completions": True}), flush=True)
key = number = 0
for line in sys.stdin:
    request = json.loads(line)
    for done in request["completions"]:
        if done["f"] == "write" and done["type"] == "info":
            key += 1  # That write may still arrive and undo later ones.
    operations = []
    for client in request["free"]:
        if client == 0 and request["phase"] != "final":
            number += 1
            operations.append({"client": 0, "f": "write", "value": [f"k{key}", number]})
        else:
            operations.append({"client": client, "f": "read", "value": [f"k{key}", None]})
    print(json.dumps({"operations": operations, "done": request["phase"] == "final"}), flush=True)
