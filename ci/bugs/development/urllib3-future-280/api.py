"""An HTTP API with durable counters."""

import contextlib
import sqlite3
import sys
import threading
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

host, port, data = sys.argv[1:]
lock = threading.Lock()
db = sqlite3.connect(f"{data}/counters.db", isolation_level=None, check_same_thread=False)
db.execute("PRAGMA synchronous = EXTRA")
db.execute("CREATE TABLE IF NOT EXISTS increments (key TEXT, amount INTEGER)")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        with lock:
            rows = db.execute("SELECT coalesce(sum(amount), 0) FROM increments WHERE key = ?", [self.path]).fetchall()
        self.answer(str(rows[0][0]))

    def do_POST(self) -> None:
        length = int(self.headers["Content-Length"])
        body = self.rfile.read(length)
        if len(body) < length:
            return
        with lock:
            db.execute("INSERT INTO increments VALUES (?, ?)", [self.path, int(body)])
        self.answer("")

    def answer(self, body: str) -> None:
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


server = Server((host, int(port)), Handler)
print("serving", flush=True)
server.serve_forever()
