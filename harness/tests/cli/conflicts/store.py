"""A replicated register whose leader answers no read while a write waits for a majority.

Heartbeats decide who leads, and a shared file stands for the replicated log. A leader that is cut off keeps its role
for OVERLAP seconds after the others may elect a successor. With `local` reads it answers from its memory meanwhile.

Arguments: CLIENT_IP PEER_IP PEERS OVERLAP local|confirmed
"""

import fcntl
import json
import socket
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

CLIENT_IP, PEER_IP = sys.argv[1:3]
PEERS = [peer for peer in sys.argv[3].split() if peer != PEER_IP]
OVERLAP, READS = float(sys.argv[4]), sys.argv[5]
BEAT, MAJORITY_WITHIN, ELECTION = 0.02, 0.15, 0.6
LOG, TERM = Path("../log"), Path("../term")


@contextmanager
def shared_term() -> Iterator[int]:
    """Yields the latest term, which cannot change meanwhile."""
    with LOG.open("a") as log:
        fcntl.flock(log, fcntl.LOCK_EX)
        yield TERM.stat().st_size if TERM.exists() else 0


class Node:
    def __init__(self) -> None:
        self.term = 0  # The term in which this node leads, or 0.
        self.latest_term = 0
        self.data: dict[str, str] = {}
        self.busy = threading.Lock()
        self.peer_seen = 0.0
        self.leader_seen = self.ticked = time.monotonic()

    def leads(self) -> bool:
        now = time.monotonic()
        was_paused = now - self.ticked > ELECTION / 2
        if was_paused or now - self.peer_seen > ELECTION + OVERLAP or self.latest_term > self.term:
            self.term = 0
        return self.term > 0

    def has_majority(self) -> bool:
        return time.monotonic() - self.peer_seen < MAJORITY_WITHIN

    def elect(self) -> None:
        with shared_term() as term:
            self.leader_seen = time.monotonic()
            if term == self.latest_term:
                with TERM.open("a") as file:
                    file.write(".")
                self.data = dict(json.loads(line) for line in LOG.read_text().splitlines())
                self.term = term = term + 1
            self.latest_term = term

    def run(self) -> None:
        link = socket.socket(type=socket.SOCK_DGRAM)
        link.bind((PEER_IP, 7001))
        link.setblocking(False)
        while True:
            if self.leads():
                self.leader_seen = time.monotonic()
            self.ticked = time.monotonic()
            for peer in PEERS:
                with suppress(OSError):
                    link.sendto(json.dumps([self.term, self.ticked]).encode(), (peer, 7001))
            with suppress(OSError):
                while True:
                    term, sent = json.loads(link.recv(100))
                    self.peer_seen = max(self.peer_seen, sent)
                    if term >= max(self.latest_term, 1):
                        self.latest_term = term
                        self.leader_seen = max(self.leader_seen, sent)
            if self.has_majority() and time.monotonic() - self.leader_seen > ELECTION:
                self.elect()
            time.sleep(BEAT)

    def write(self, key: str, value: str) -> bool:
        with self.busy:
            while self.leads() and not self.has_majority():
                time.sleep(BEAT)
            with shared_term() as term:
                if not self.leads() or term != self.term:
                    return False
                with LOG.open("a") as log:
                    log.write(json.dumps([key, value]) + "\n")
                self.data[key] = value
                return True

    def read(self, key: str) -> tuple[int, str]:
        with self.busy:
            term, value = self.term, self.data.get(key)
            if not self.leads() or not term or READS == "confirmed" and TERM.stat().st_size != term:
                return 503, ""
            return (404, "") if value is None else (200, value)


NODE = Node()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with suppress(OSError):
            super().handle()

    def answer(self, status: int, body: str = "") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def do_GET(self) -> None:
        if self.path == "/role":
            self.answer(200 if NODE.leads() else 503)
        else:
            self.answer(*NODE.read(self.path))

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.answer(200 if value and NODE.write(self.path, value) else 503)

    def log_message(self, *_: object) -> None:
        pass


threading.Thread(target=NODE.run, daemon=True).start()
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((CLIENT_IP, 7000), Handler).serve_forever()
