"""An order service that repeats a call after a broken connection.

With `forgetful`, it takes its own first attempt for an earlier order, so one lost answer loses the order. With
`impatient`, it gives up for good after an outage of 5 s. It serves HTTP if it gets an address, or else as a client.
"""

import json
import socket
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

FLAW = sys.argv[1]
# Larger than a segment, and full of what looks like commands.
RECEIPT = "*1\r\n$4\r\nPING\r\n" * 3001


def read(stream):
    line = stream.readline().decode()
    if line[:1] in ("", "-"):
        raise ConnectionError(line)
    if line[0] == "*":
        return [read(stream) for _ in range(int(line[1:]))]
    if line[0] != "$":
        return line[1:-2]
    text = stream.read(int(line[1:]) + 2).decode()
    if len(text) < int(line[1:]) + 2:
        raise ConnectionError("cut off")
    return text[:-2]


class Orders:
    def __init__(self, address):
        self.address = address.rsplit(":", 1)
        self.stream = None
        self.failing_since = None

    def send(self, *commands):
        for command in commands:
            words = "".join(f"${len(str(word))}\r\n{word}\r\n" for word in command)
            self.stream.write(f"*{len(command)}\r\n{words}".encode())
        self.stream.flush()
        return [read(self.stream) for _ in commands]

    def call(self, *commands):
        has_given_up = FLAW == "impatient" and self.failing_since and time.monotonic() > self.failing_since + 5
        for _ in range(0 if has_given_up else 3):
            try:
                if not self.stream:
                    self.stream = socket.create_connection(tuple(self.address), 1).makefile("rwb")
                    self.send(["SELECT", 0])
                answers = self.send(*commands)
                self.failing_since = None
                return answers
            except OSError:
                self.stream = None
                self.failing_since = self.failing_since or time.monotonic()
        raise ConnectionError

    def add(self, order):
        _, is_new, receipt = self.call(["ECHO", "hunter2"], ["SETNX", order, 1], ["ECHO", RECEIPT])
        if receipt == RECEIPT and (is_new == "1" or FLAW != "forgetful"):
            self.call(["SADD", "orders", order])

    def all(self):
        return [int(order) for order in self.call(["SMEMBERS", "orders"])[0]]


class Handler(BaseHTTPRequestHandler):
    lock = threading.Lock()

    def do_GET(self):
        try:
            with self.lock:
                body = orders.all() if self.command == "GET" else orders.add(self.path.rpartition("/")[2])
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())
        except ConnectionError:
            pass

    do_PUT = do_GET


if len(sys.argv) > 2:
    orders = Orders(sys.argv[2])
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()

for request in map(json.loads, sys.stdin):
    answer = {"id": request["id"], "type": "ok"}
    try:
        if request["f"] == "hello":
            orders = Orders(request["value"]["address"])
        elif request["f"] == "add":
            orders.add(request["value"])
        else:
            answer["value"] = orders.all()
    except ConnectionError:
        answer.update(type="info", error="connection lost")
    print(json.dumps(answer), flush=True)
