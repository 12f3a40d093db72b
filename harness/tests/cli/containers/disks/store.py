"""A set in a file. The argument is the order of its steps for one element, such as `write syncfs`."""

import ctypes
import json
import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

log = os.open("/data/log", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
os.fsync(os.open("/data", os.O_RDONLY))


class Store(BaseHTTPRequestHandler):
    def do_POST(self):
        for step in sys.argv[1].split():
            if step == "write":
                os.write(log, self.path[1:].encode() + b"\n")
            else:
                assert ctypes.CDLL(None).syncfs(log if step == "syncfs" else os.open("/proc", os.O_RDONLY)) == 0
        self.answer([])

    def do_GET(self):
        with open("/data/log") as lines:
            self.answer([int(line) for line in lines])

    def answer(self, value):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(value).encode())


HTTPServer(("", 8000), Store).serve_forever()
