"""A service that sends reminders through a vendor. With BROKEN=1, it handles only the vendor's error statuses."""

import os
import sys
import traceback
import uuid
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

BROKEN = os.environ.get("BROKEN") == "1"
DELIVERY_ERROR = HTTPError if BROKEN else OSError

states: dict[str, str] = {}
deliveries = ThreadPoolExecutor()
direct = build_opener(ProxyHandler({}))


def call(address: str, path: str, body: bytes | None = None) -> str:
    with direct.open(f"http://{address}/{path}", body, timeout=30) as reply:
        return str(reply.read(), "utf-8")


def remind(address: str) -> str:
    return call(address, "reminders", b"")


def state(address: str, reminder: str) -> str:
    return call(address, reminder)


def deliver(reminder: str) -> None:
    try:
        states[reminder] = call("vendor:8000", "messages", b"")
    except DELIVERY_ERROR:
        states[reminder] = "failed"


class Handler(BaseHTTPRequestHandler):
    def reply(self, text: str) -> None:
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())


class Api(Handler):
    def do_POST(self) -> None:
        reminder = uuid.uuid4().hex
        states[reminder] = "pending"
        deliveries.submit(deliver, reminder)
        self.reply(reminder)

    def do_GET(self) -> None:
        self.reply(states.get(self.path[1:], "unknown"))


class Vendor(Handler):
    def do_POST(self) -> None:
        self.reply("sent")


class Server(ThreadingTCPServer):
    allow_reuse_address = True

    def handle_error(self, request: object, client_address: object) -> None:
        # A client that disconnects is no error of the server.
        if not isinstance(sys.exception(), ConnectionError):
            traceback.print_exc()


if __name__ == "__main__":
    Server(("0.0.0.0", 8000), Api if sys.argv[1] == "api" else Vendor).serve_forever()
