"""Keeps orders in Redis, and counts requests in a cache: shop.py DB CACHE HOST NEEDS_CACHE"""

import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def ask(address, command):
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=2) as connection:
        connection.sendall(f"{command}\r\nQUIT\r\n".encode())
        lines = connection.makefile().read().split()
    if lines[-1:] != ["+OK"] or lines[0].startswith("-"):
        raise OSError("no answer")
    return [int(line) for line in lines if line.isdigit()]


def count_request():
    try:
        ask(sys.argv[2], "INCR requests")
    except OSError:
        if sys.argv[4] == "true":
            raise


class Handler(BaseHTTPRequestHandler):
    def answer(self, command):
        try:
            count_request()
            status, body = 200, str(ask(sys.argv[1], command)).encode()
        except OSError:
            status, body = 500, b""
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.answer("SMEMBERS orders")

    def do_POST(self):
        self.answer(f"SADD orders {int(self.path[1:])}")


ThreadingHTTPServer((sys.argv[3], 8000), Handler).serve_forever()
