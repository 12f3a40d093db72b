"""A registry of members in etcd. A watch fills a cache, which answers the reads."""

import base64
import json
import random
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import requests


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


PREFIX = {"key": encode("members/"), "range_end": encode("members0")}


class Registry:
    def __init__(self, servers: list[str]) -> None:
        self.servers = servers
        self.server = random.choice(servers)
        self.changed = threading.Condition()
        self.members: set[int] = set()
        self.revision = 0

    def call(self, method: str, body: dict[str, Any]) -> Any:
        try:
            answer = requests.post(f"http://{self.server}/v3/kv/{method}", json=body, timeout=1)
            answer.raise_for_status()
        except OSError:
            self.server = random.choice(self.servers)
            raise
        return answer.json()

    def add(self, member: int) -> None:
        self.call("put", {"key": encode(f"members/{member}"), "value": encode(str(member))})

    def list_members(self) -> list[int]:
        revision = int(self.call("range", {**PREFIX, "count_only": True})["header"]["revision"])
        with self.changed:
            if not self.changed.wait_for(lambda: self.revision >= revision, timeout=0.5):
                raise TimeoutError("the cache is behind etcd")
            return sorted(self.members)

    def store(self, pairs: list[dict[str, str]], revision: str) -> None:
        with self.changed:
            self.members.update(int(base64.b64decode(pair["value"])) for pair in pairs)
            self.revision = int(revision)
            self.changed.notify_all()

    def watch(self) -> None:
        request = dict(PREFIX)
        if not self.revision:
            listing = self.call("range", PREFIX)
            self.store(listing.get("kvs", []), listing["header"]["revision"])
            request["start_revision"] = str(self.revision + 1)
        url = f"http://{random.choice(self.servers)}/v3/watch"
        with requests.post(url, json={"create_request": request}, stream=True, timeout=(1, None)) as stream:
            for line in stream.iter_lines(chunk_size=None):
                result = json.loads(line)["result"]
                self.store([event["kv"] for event in result.get("events", [])], result["header"]["revision"])

    def follow(self) -> None:
        while threading.main_thread().is_alive():
            try:
                self.watch()
            except (OSError, KeyError, ValueError) as error:
                print(f"the watch ended: {error}", flush=True)
            time.sleep(1)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def reply(self, status: int, value: object) -> None:
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        try:
            self.reply(200, registry.list_members())
        except OSError as error:
            self.reply(503, str(error))

    def do_PUT(self) -> None:
        try:
            registry.add(int(self.path.rpartition("/")[2]))
            self.reply(200, None)
        except OSError as error:
            self.reply(503, str(error))

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        """Keeps requests out of the log."""


class Server(ThreadingHTTPServer):
    request_queue_size = 128


registry = Registry(sys.argv[1].split(","))
threading.Thread(target=registry.follow, daemon=True).start()
Server(("", 8000), Handler).serve_forever()
