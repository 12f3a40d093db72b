"""Keeps each key in a file, which it replaces through a temporary one. The arguments are an address and a directory."""

import os
import sys
import tempfile
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

DATA = Path(sys.argv[2])


class Handler(BaseHTTPRequestHandler):
    def answer(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        try:
            self.answer(200, (DATA / self.path[1:]).read_bytes())
        except FileNotFoundError:
            self.answer(404)

    def do_PUT(self) -> None:
        descriptor, name = tempfile.mkstemp(prefix="new.", dir=DATA)
        os.write(descriptor, self.rfile.read(int(self.headers["Content-Length"])))
        os.fsync(descriptor)
        os.close(descriptor)
        os.rename(name, DATA / self.path[1:])
        directory = os.open(DATA, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)
        self.answer(200)


HTTPServer((sys.argv[1], 8080), Handler).serve_forever()
