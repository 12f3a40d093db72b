"""Redis through redis-py and Valkey GLIDE. A key's count is its value, or the length of its list or stream."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import glide_sync as glide
import redis
from cases import (
    HANG_SECONDS,
    WORK_SECONDS,
    Action,
    Cases,
    Count,
    Trial,
    expect,
    in_order,
)

CASES = Cases()
BOTH = "redis-py glide"
INCREMENT = "return redis.call('incr', KEYS[1])"
glide.Logger.set_logger_config(glide.LogLevel.OFF)


def observe(url: str) -> Count:
    db = redis.Redis.from_url(url)
    library = f"#!lua name=calls\nredis.register_function('charge_v2', function(KEYS) {INCREMENT} end)"
    db.function_load(library, replace=True)
    readers = {b"list": db.llen, b"stream": db.xlen}
    return lambda key: int(readers.get(db.type(key), db.get)(key) or 0)


def connect(driver: str, trial: Trial, **options: object) -> Any:
    if driver == "glide":
        settings = glide.GlideClientConfiguration(
            [glide.NodeAddress(trial.host, trial.port)], request_timeout=HANG_SECONDS * 1000, client_name="table"
        )
        return trial.closing(glide.GlideClient.create(settings))
    options["retry"] = redis.retry.Retry(redis.backoff.NoBackoff(), 0)
    options["protocol"] = 2 if driver == "redis-py-resp2" else 3
    return trial.closing(redis.Redis(trial.host, trial.port, client_name="table", socket_timeout=None, **options))


def connected(driver: str, trial: Trial, **options: object) -> Any:
    db = connect(driver, trial, **options)
    db.get(trial.key)
    return db


def send(driver: str, db: Any, *words: str) -> Any:
    return db.custom_command(list(words)) if driver == "glide" else db.execute_command(*words)


@CASES.add(BOTH, "INCRBY")
def command(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial)
    return lambda: expect(db.incrby(trial.key, 1), 1)


@CASES.add(f"{BOTH} redis-py-resp2", "INCRBY", sample=True)
def new_connection(driver: str, trial: Trial) -> Action:
    return lambda: expect(connect(driver, trial).incrby(trial.key, 1), 1)


@CASES.add("redis-py", "INCRBY")
def pool_with_health_check(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial, health_check_interval=30)
    pool = db.connection_pool
    for connection in [pool.get_connection() for _ in range(3)]:
        # As if it had been idle for the whole interval.
        connection.next_health_check = 0
        pool.release(connection)
    return lambda: db.incrby(trial.key, 1)


@CASES.add("glide", "INCRBY")
def heartbeat(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial)
    return in_order(db.ping, lambda: db.incrby(trial.key, 1))


@CASES.add(BOTH, "EVALSHA", sample=True)
def new_script(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial)
    # The comment gives the script a digest that the server does not know.
    source = f"{INCREMENT} -- {trial.key}"
    if driver == "glide":
        script = glide.Script(source)
        return lambda: db.invoke_script(script, keys=[trial.key])
    return lambda: db.register_script(source)([trial.key])


@CASES.add(BOTH, "EVALSHA", counts=(1, 2))
def loaded_script(driver: str, trial: Trial) -> Action:
    action = new_script(driver, trial)
    action()
    return action


@CASES.add(BOTH, "FCALL charge_v2")
def function(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial)
    return lambda: send(driver, db, "FCALL", "charge_v2", "1", trial.key)


def batched(driver: str, trial: Trial, *, is_atomic: bool, size: int) -> Action:
    db = connected(driver, trial)
    batch = glide.Batch(is_atomic) if driver == "glide" else db.pipeline(is_atomic)
    for _ in range(size):
        batch.incrby(trial.key, 1)
    return lambda: db.exec(batch, raise_on_error=True) if driver == "glide" else batch.execute()


@CASES.add(BOTH, "EXEC", "INCRBY", counts=(0, 3), sample=True)
def transaction(driver: str, trial: Trial) -> Action:
    return batched(driver, trial, is_atomic=True, size=3)


@CASES.add(BOTH, "EXEC", counts=(0, 2000))
def large_transaction(driver: str, trial: Trial) -> Action:
    return batched(driver, trial, is_atomic=True, size=2000)


@CASES.add(BOTH, "INCRBY", bare=False)
def middle_of_pipeline(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial)
    batch = glide.Batch(is_atomic=False) if driver == "glide" else db.pipeline(transaction=False)
    batch.get(trial.key).incrby(trial.key, 1).get(trial.key)
    return lambda: db.exec(batch, raise_on_error=True) if driver == "glide" else batch.execute()


@CASES.add(BOTH, "XADD")
def stream(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial)
    return lambda: send(driver, db, "XADD", trial.key, "*", "amount", "5")


@CASES.add(BOTH, "LPOP", counts=(1, 0), sample=True)
def large_answer(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial)
    send(driver, db, "RPUSH", trial.key, "x" * 500_000)
    return lambda: expect(db.lpop(trial.key), b"x" * 500_000)


@CASES.add(BOTH, "BLPOP", bare=False, counts=(1, 0))
def push_while_waiting(driver: str, trial: Trial) -> Action:
    db = connected(driver, trial)
    other = connected("redis-py", trial)
    send(driver, db, "CLIENT", "TRACKING", "ON")
    db.get(f"{trial.key}:cached")

    def produce() -> None:
        other.set(f"{trial.key}:cached", 1)
        time.sleep(WORK_SECONDS)
        other.rpush(trial.key, "job")

    def consume() -> None:
        producer = threading.Timer(WORK_SECONDS / 2, produce)
        producer.start()
        try:
            expect(db.blpop([trial.key], HANG_SECONDS)[1], b"job")
        finally:
            producer.join(HANG_SECONDS)

    return consume


@CASES.add(BOTH, "BLPOP", bare=False, sides=("after",), counts=(2, 1), sample=True)
def already_waiting(driver: str, trial: Trial) -> Action:
    thread = trial.cleanup.enter_context(ThreadPoolExecutor(1))
    other = connected("redis-py", trial)
    popped = thread.submit(connected(driver, trial).blpop, [trial.key], HANG_SECONDS)
    for _ in range(1000):
        if other.info("clients")["blocked_clients"]:
            return in_order(lambda: other.rpush(trial.key, "job", "next"), lambda: expect(popped.result()[1], b"job"))
        time.sleep(0.005)
    raise TimeoutError("BLPOP has not reached the server")
