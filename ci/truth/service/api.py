"""The HTTP API. `POST /jobs/ID` queues a job, and `GET /done`, `/effects` and `/pending` list ids.

The status 503 means that the request had no effect. After 500, the effect is unknown.
"""

import _thread
import json
import os
import signal
import socket
import time

from instance import Instance
from store import Redis

PORT = 8000
QUEUE_TIMEOUT_SECONDS = 1.0
CACHE_TIMEOUT_SECONDS = 0.2
SLOW_REQUEST_SECONDS = 0.4
LONG_OUTAGE_SECONDS = 5.0
INVENTED_IDS = 500_000_000

LIST_PENDING = """
local jobs = redis.call('LRANGE', 'todo', 0, -1)
for _, key in ipairs(redis.call('KEYS', 'held:*')) do
    for _, job in ipairs(redis.call('LRANGE', key, 0, -1)) do table.insert(jobs, job) end
end
return jobs
"""

Response = tuple[int, list[int]]
ACCEPTED: Response = (200, [])
REFUSED: Response = (503, [])
UNKNOWN: Response = (500, [])


class Api:
    def __init__(self) -> None:
        self.me = Instance("api", os.environ.get("NODE", ""))
        self.has_served = False
        self.refuses_until = 0.0

    def listen(self) -> None:
        listener = socket.create_server(("", PORT))
        while self.me.is_in_time():
            connection, _ = listener.accept()
            _thread.start_new_thread(self.serve, (connection,))

    def serve(self, connection: socket.socket) -> None:
        queue = Redis(os.environ["QUEUE"], QUEUE_TIMEOUT_SECONDS)
        cache = Redis(os.environ["CACHE"], CACHE_TIMEOUT_SECONDS) if "CACHE" in os.environ else None
        path = ""
        try:
            for line in connection.makefile("rb"):
                if line.startswith((b"GET /", b"POST /")):
                    path = line.decode().split(" ")[1]
                elif line == b"\r\n":
                    status, ids = self.respond(path, queue, cache)
                    body = json.dumps(ids) + "\n"
                    connection.sendall(f"HTTP/1.1 {status} \r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        except OSError as error:
            print(f"a client has left: {error}", flush=True)
        connection.close()
        queue.close()

    def respond(self, path: str, queue: Redis, cache: Redis | None) -> Response:
        if time.monotonic() < self.refuses_until:
            return REFUSED
        if cache and not self.count_request(cache) and self.me.fires("needs-cache"):
            self.me.log("refused", without="cache")
            return REFUSED
        if self.me.fires("slow-requests"):
            time.sleep(SLOW_REQUEST_SECONDS)
        try:
            queue.connect()
        except OSError:
            self.lose_queue()
            return REFUSED
        try:
            response = self.route(path, queue)
        except OSError:
            self.lose_queue()
            return UNKNOWN
        self.has_served = True
        return response

    def count_request(self, cache: Redis) -> bool:
        try:
            cache.call("INCR", "requests")
        except OSError:
            return False
        return True

    def lose_queue(self) -> None:
        if not self.has_served:
            return
        self.has_served = False
        if self.me.fires("api-never-reconnects"):
            self.refuses_until = self.me.end
            self.me.log("stuck", cause="fault")
        if self.me.fires("long-outage"):
            self.refuses_until = time.monotonic() + LONG_OUTAGE_SECONDS

    def route(self, path: str, queue: Redis) -> Response:
        if path == "/done":
            return 200, [job for job in queue.numbers("HKEYS", "effects") if not self.hides(job)]
        if path == "/effects":
            pairs = queue.numbers("HGETALL", "effects")
            return 200, [job for job, count in zip(pairs[::2], pairs[1::2], strict=True) for _ in range(count)]
        if path == "/pending":
            return 200, sorted(set(queue.numbers("EVAL", LIST_PENDING, 0)))
        return self.submit(int(path.removeprefix("/jobs/")), queue)

    def hides(self, job: int) -> bool:
        is_hidden = self.me.hits("hides-elements", job)
        if is_hidden:
            self.me.log("hidden", job=job)
        return is_hidden

    def submit(self, job: int, queue: Redis) -> Response:
        if self.me.hits("accepts-without-queueing", job):
            self.me.log("removed", job=job)
            return ACCEPTED
        queue.call("RPUSH", "todo", job)
        self.me.log("accepted", job=job)
        if self.me.hits("invents-jobs", job):
            queue.call("RPUSH", "todo", INVENTED_IDS + job)
        if self.me.hits("queues-refused", job):
            return REFUSED
        return ACCEPTED


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    Api().listen()
