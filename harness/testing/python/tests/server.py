"""A server that answers PING as Redis does, and panics on request."""

import os
import socketserver
import sys


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            if line.startswith(b"PANIC"):
                print("thread 'main' panicked at src/main.rs:7:5:\nthe ledger is negative", file=sys.stderr, flush=True)
                os._exit(101)
            if line.startswith(b"SURVIVE"):
                print('Traceback (most recent call last):\n  File "a.py", line 1\nKeyError: no order', flush=True)
            self.wfile.write(b"+PONG\r\n")


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("0.0.0.0", 7000), Handler).serve_forever()
