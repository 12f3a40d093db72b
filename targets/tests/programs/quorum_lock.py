"""A lock on a majority of independent Redis servers.

With the argument `reachable`, a majority of the servers that answer is enough, which is a bug.

No server is asked until the file `go` exists. Faults begin only after a first success, so client 0
holds the lock once before that, without a lease.
"""

import json
import os
import socket
import sys
import uuid

OWNER = uuid.uuid4().hex
IF_OWNED = "EVAL \"return redis.call('get','lock') == ARGV[1] and redis.call({})\" 0 " + OWNER
COMMANDS = {
    "acquire": f"SET lock {OWNER} NX PX 600000",
    "renew": IF_OWNED.format("'pexpire','lock',600000"),
    "release": IF_OWNED.format("'del','lock'"),
}


def vote(address, f):
    try:
        with socket.create_connection(tuple(address.split(":")), timeout=1) as server:
            server.settimeout(None)
            server.sendall(f"{COMMANDS[f]}\r\n".encode())
            return server.recv(64).strip() in (b"+OK", b":1")
    except OSError:
        return None


def perform(f: str) -> dict[str, object]:
    if not os.path.exists("go"):
        return {"type": "fail", "error": "too early"}
    votes = [vote(node["address"], f) for node in nodes]
    ignored = votes.count(None) if sys.argv[1] == "reachable" else 0
    if 2 * votes.count(True) > len(votes) - ignored:
        return {"type": "ok", "value": {"lease_ms": 550_000, "waited_ms": 0}}
    if f == "acquire":
        for node, answer in zip(nodes, votes, strict=True):
            if answer:
                vote(node["address"], "release")
    return {"type": "fail", "error": f"{votes.count(True)} of {len(votes)} votes"}


for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, object] = {"type": "ok"}
    if request["f"] == "hello":
        nodes, has_first_turn = request["value"]["nodes"], request["value"]["process"] == 0
    elif has_first_turn:
        has_first_turn = request["f"] != "release"
    else:
        answer = perform(request["f"])
    print(json.dumps({"id": request["id"], **answer}), flush=True)
