"""Serves a set over HTTP: set_server.py HOST PORT DIRECTORY (files MISTAKE | sqlite SYNCHRONOUS)"""

import json
import os
import socketserver
import sqlite3
import sys
import threading

from file_store import FileStore
from sqlite_store import SqliteStore

host, port, directory, engine, setting = sys.argv[1:]
os.chdir(directory)
store = FileStore(setting) if engine == "files" else SqliteStore(setting)
lock = threading.Lock()


def answer(path: bytes) -> bytes:
    with lock:
        try:
            if path == b"/":
                return json.dumps(store.elements()).encode()
            store.add(int(path[1:]))
            return b""
        except (OSError, sqlite3.Error) as error:
            # After a failed write or fsync, only a recovery shows what the disk has.
            print(f"stopping: {error}", file=sys.stderr, flush=True)
            os._exit(1)


class Handler(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self) -> None:
        while request := self.rfile.readline():
            while self.rfile.readline().strip():
                pass
            body = answer(request.split()[1])
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128


Server((host, int(port)), Handler).serve_forever()
