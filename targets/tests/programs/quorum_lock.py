"""A lock on a majority of independent Redis servers.

With the argument `reachable`, a majority of the servers that answer is enough, which is a bug.
"""

import json
import socket
import sys
import uuid

OWNER = uuid.uuid4().hex
IF_OWNED = "EVAL \"return redis.call('get','lock') == ARGV[1] and redis.call({})\" 0 " + OWNER
COMMANDS = {
    "acquire": f"SET lock {OWNER} NX PX 600",
    "renew": IF_OWNED.format("'pexpire','lock',600"),
    "release": IF_OWNED.format("'del','lock'"),
}


def vote(address, f):
    try:
        with socket.create_connection(tuple(address.split(":")), timeout=0.03) as server:
            server.settimeout(0.3)
            server.sendall(f"{COMMANDS[f]}\r\n".encode())
            return server.recv(64).strip() in (b"+OK", b":1")
    except OSError:
        return None


def has_quorum(f):
    votes = [vote(node["address"], f) for node in nodes]
    ignored = votes.count(None) if sys.argv[1] == "reachable" else 0
    return 2 * votes.count(True) > len(votes) - ignored


for line in sys.stdin:
    request = json.loads(line)
    answer = {"type": "ok", "value": {"lease_ms": 550, "waited_ms": 0}}
    if request["f"] == "hello":
        nodes, answer = request["value"]["nodes"], {"type": "ok"}
    elif not has_quorum(request["f"]):
        if request["f"] == "acquire":
            has_quorum("release")
        answer = {"type": "fail", "error": "held"}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
