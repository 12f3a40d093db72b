"""The HTTP server that the shop and its store share."""

import json
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

PORT = 8000


@dataclass
class Answer:
    status: int
    body: Any = None
    headers: dict[str, str] = field(default_factory=dict)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = 65536

    def answer(self, body: dict[str, Any]) -> Answer:
        raise NotImplementedError

    def respond(self) -> None:
        text = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        answer = self.answer(json.loads(text or "{}"))
        body = json.dumps(answer.body).encode()
        self.send_response_only(answer.status)
        for name, value in {**answer.headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = respond


class Server(ThreadingHTTPServer):
    def handle_error(self, request: object, client_address: object) -> None:
        """Faults break connections, which is no error of the service."""


def serve(handler: type[Handler]) -> None:
    Server(("", PORT), handler).serve_forever()
