"""redis-py's lock, which has no fencing tokens, as a client of the `lock` workload.

With the argument `blind`, a release skips the owner check. With `two-step`, it checks the owner and
deletes the key in separate requests. With `watchdog`, a thread renews the lock.
"""

import contextlib
import json
import sys
import threading
import time

import redis

MODE = sys.argv[1]
TTL = 0.15
# The lease is shorter than the TTL to allow for clock drift. The acquire does not block.
GRANT = {"type": "ok", "value": {"lease_ms": TTL * 900, "waited_ms": 0}}


def watchdog():
    while True:
        time.sleep(TTL / 3)
        with contextlib.suppress(redis.RedisError):
            lock.reacquire()


def perform(f):
    if f == "acquire":
        return GRANT if lock.acquire(blocking=False) else {"type": "fail", "error": "held"}
    if f == "renew":
        lock.reacquire()
        return GRANT
    if MODE == "blind":
        server.delete(lock.name)
    elif MODE == "two-step":
        if lock.owned():
            time.sleep(0.005)
            server.delete(lock.name)
    else:
        lock.release()
    return {"type": "ok"}


hello = json.loads(sys.stdin.readline())["value"]
server = redis.Redis.from_url(f"redis://{hello['address']}", socket_timeout=1)
lock = server.lock("lock", timeout=TTL, thread_local=False)
if MODE == "watchdog":
    threading.Thread(target=watchdog, daemon=True).start()
print(json.dumps({"id": 0, "type": "ok"}), flush=True)

for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(request["f"])
    except redis.exceptions.LockError as error:
        answer = {"type": "fail", "error": str(error)}
    except redis.RedisError as error:
        answer = {"type": "info", "error": str(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
