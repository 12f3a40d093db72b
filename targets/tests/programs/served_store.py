"""The serial store as a server that survives a kill (`ADDRESS LOG BUG`), and its client (no arguments)."""

import json
import socket
import socketserver
import sys
import threading
from pathlib import Path


def serve(address, path):
    from serial_store import perform

    # A kill may leave the last request incomplete. It was not answered.
    requests = path.read_bytes().split(b"\n")[:-1] if path.exists() else []
    log, lock = path.open("ab", buffering=0), threading.Lock()
    log.truncate(sum(len(line) + 1 for line in requests))
    for number, line in enumerate(requests, 1):
        perform(*json.loads(line), number)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            for line in self.rfile:
                request = json.loads(line)
                with lock:
                    log.write(line)
                    requests.append(line)
                    answer = json.dumps(perform(*request, len(requests)))
                self.wfile.write(answer.encode() + b"\n")

    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer((address, 7000), Handler).serve_forever()


def forward():
    server = None
    for line in sys.stdin:
        request, answer = json.loads(line), {"type": "ok"}
        try:
            if request["f"] == "hello":
                address = request["value"]["address"].split(":")
                answer["value"] = {"reconnects": False}
            else:
                server = server or socket.create_connection(address).makefile("rw")
                print(json.dumps([request["f"], request["value"]]), file=server, flush=True)
                answer = json.loads(server.readline())
        except (OSError, ValueError) as error:
            answer = {"type": "info" if server else "fail", "error": str(error)}
        print(json.dumps({"id": request["id"], **answer}), flush=True)


if len(sys.argv) > 1:
    serve(sys.argv[1], Path(sys.argv[2]))
else:
    forward()
