"""Answers each HTTP request with 100 kB."""

import contextlib
import socketserver


class File(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            while self.rfile.readline().strip():
                pass
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 100000\r\n\r\n" + bytes(100_000))


socketserver.ThreadingTCPServer(("", 8000), File).serve_forever()
