#!/usr/bin/env python3
"""A small node for all ten of Maelstrom's workloads. Usage: node.py [STORE]

Broadcasts spread by gossip. All other state is in STORE:

    lin-kv (default), seq-kv, lww-kv   that service; only the first is correct
    memory                             each node has its own state
    file, unsynced-file                the same in a file, with or without fsync
"""

import json
import os
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

Body = dict[str, Any]
GOSSIP_SECONDS = 0.1


class Node:
    def __init__(self, store: str) -> None:
        self.store = store
        self.name = ""
        self.last_id = 0
        self.backlog: list[Body] = []
        self.messages: list[int] | None = None
        self.memory: Body = {}
        self.output = threading.Lock()
        if os.path.exists("log"):
            with open("log") as log:
                self.memory = dict(json.loads(line) for line in log if line.endswith("\n"))

    def send(self, dest: str, body: Body) -> None:
        with self.output:
            print(json.dumps({"src": self.name, "dest": dest, "body": body}), flush=True)

    def call(self, body: Body) -> Body:
        """Asks the service. Other messages wait until it has answered."""
        self.last_id += 1
        self.send(self.store, {**body, "msg_id": self.last_id})
        while (message := json.loads(input()))["body"].get("in_reply_to") != self.last_id:
            self.backlog.append(message)
        return dict(message["body"])

    def update(self, key: str, change: Callable[[Body], Body]) -> Body:
        """Applies `change` to the object under `key` atomically, and returns its reply."""
        while True:
            is_local = not self.store.endswith("-kv")
            old = self.memory.get(key, {}) if is_local else self.call({"type": "read", "key": key}).get("value", {})
            new = json.loads(json.dumps(old))
            reply = change(new)
            if new == old:
                return reply
            if is_local:
                self.keep(key, new)
                return reply
            swap = {"type": "cas", "key": key, "from": old, "to": new, "create_if_not_exists": True}
            if self.call(swap)["type"] == "cas_ok":
                return reply

    def keep(self, key: str, value: Body) -> None:
        self.memory[key] = value
        if self.store.endswith("file"):
            with open("log", "a") as log:
                print(json.dumps([key, value]), file=log, flush=True)
                if self.store == "file":
                    os.fsync(log.fileno())
                    directory = os.open(".", os.O_RDONLY)
                    os.fsync(directory)
                    os.close(directory)

    def gossip(self, neighbors: list[str]) -> None:
        while True:
            time.sleep(GOSSIP_SECONDS)
            for neighbor in neighbors:
                self.send(neighbor, {"type": "gossip", "messages": self.messages})

    def handle(self, body: Body) -> Body:
        kind = body["type"]
        if kind == "init":
            self.name = body["node_id"]
        elif kind == "echo":
            return {"echo": body["echo"]}
        elif kind == "generate":
            self.last_id += 1
            return {"id": [self.name, self.last_id]}
        elif kind == "topology":
            self.messages = []
            threading.Thread(target=self.gossip, args=[body["topology"][self.name]], daemon=True).start()
        elif kind in ("broadcast", "gossip"):
            if self.messages is not None:
                self.messages = sorted({*self.messages, *(body["messages"] if kind == "gossip" else [body["message"]])})
        elif self.messages is not None:
            return {"messages": self.messages}
        else:
            key = str(body["key"]) if kind in ("read", "write", "cas") and "key" in body else "all"
            return self.update(key, lambda state: apply(state, body))
        return {}

    def run(self) -> None:
        while True:
            message = self.backlog.pop(0) if self.backlog else json.loads(input())
            body = message["body"]
            reply = {"type": body["type"] + "_ok", **self.handle(body)}
            if "msg_id" in body:
                self.send(message["src"], {**reply, "in_reply_to": body["msg_id"]})


def apply(state: Body, body: Body) -> Body:
    """Performs a request on the state, and returns the fields of the reply."""
    kind = body["type"]
    if kind == "add":
        state["value"] = [*state.get("value", []), body["element"]] if "element" in body else state.get("value", 0)
        if "delta" in body:
            state["value"] += body["delta"]
    elif kind == "write":
        state["value"] = body["value"]
    elif kind in ("read", "cas"):
        if "value" not in state:
            return {"type": "error", "code": 20}
        if kind == "read":
            return {"value": state["value"]}
        if state["value"] != body["from"]:
            return {"type": "error", "code": 22}
        state["value"] = body["to"]
    elif kind == "txn":
        steps = []
        for f, key, value in body["txn"]:
            if f != "r":
                state[str(key)] = value if f == "w" else [*state.get(str(key), []), value]
            steps.append([f, key, state.get(str(key)) if f == "r" else value])
        return {"txn": steps}
    elif kind == "send":
        state.setdefault(body["key"], []).append(body["msg"])
        return {"offset": len(state[body["key"]]) - 1}
    elif kind == "poll":
        return {"msgs": {key: list(enumerate(state.get(key, [])))[at:] for key, at in body["offsets"].items()}}
    elif kind == "commit_offsets":
        state.setdefault("committed", {}).update(body["offsets"])
    elif kind == "list_committed_offsets":
        return {"offsets": {key: at for key, at in state.get("committed", {}).items() if key in body["keys"]}}
    else:
        return {"type": "error", "code": 10}
    return {}


if __name__ == "__main__":
    try:
        Node(sys.argv[1] if len(sys.argv) > 1 else "lin-kv").run()
    except EOFError:
        pass
