"""Each fault of `each_call(faults=...)` fails code with its flaw, and passes the corrected code."""

import re

import pytest

QUEUE = """
import pytest, redis
from redis.backoff import NoBackoff
from redis.retry import Retry

def connect(storm, retries=0, timeout=None):
    endpoint = storm.endpoint()
    db = redis.Redis(endpoint.host, endpoint.port, retry=Retry(NoBackoff(), retries), socket_timeout=timeout)
    db.flushall()
    db.sadd("todo", "a")
    return db

def finish(db):
    db.srem("todo", "a")
    db.sadd("done", "a")
"""
SHOP = """
import http.client, http.server, threading, urllib.request, pytest
orders = []
class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        orders.append(self.path)
        self.send_response(200)
        self.send_header("Content-Length", "20")
        self.end_headers()
        self.wfile.write(b"x" * 20)
    def log_message(self, *args): pass
@pytest.fixture(scope="session")
def shop():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Shop) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
def post(storm):
    connection = http.client.HTTPConnection(storm.address())
    connection.request("POST", "/orders")
    return connection.getresponse()
"""


@pytest.fixture
def queue(project):
    project.write("work.py", QUEUE)
    return project


@pytest.mark.quick
def test_a_driver_that_retries_hides_a_loss_only_from_resets(queue):
    queue.tests("""
        from work import *
        pytestmark = pytest.mark.stormglass("redis", scope="module", strict=True)
        @pytest.mark.parametrize("faults", [None, "reset", "reset,outage"], ids=["bare", "resets", "outage"])
        def test_move(storm, faults):
            db = connect(storm, retries=2)
            with storm.each_call(faults): finish(db)
            assert db.sunion("todo", "done")
        def test_atomic(storm):
            db = connect(storm, retries=2)
            with storm.each_call(faults="all=100ms") as block: db.smove("todo", "done", "a")
            assert db.sunion("todo", "done")
            assert db.scard("done") == 1 or not block.succeeded
            db.incr("audits")
    """)
    results = queue.run()
    assert results == {"move[bare]": "failure", "move[resets]": "passed", "move[outage]": "failure", "atomic": "passed"}
    for remedy in ["`block.succeeded`", '`each_call(faults="reset")`']:
        assert remedy in queue.text["move[bare]"]
    assert re.search(r"test_atomic: tried \d+ faults .*1 error, 1 cut, .*2 outage, 1 late.*`INCRBY`", queue.output())
    (queue.env["STORMGLASS_CALL"],) = re.findall(r"STORMGLASS_CALL='(outage .*?)'", queue.text["move[outage]"])
    assert queue.run("-k", "resets") == {"move[resets]": "failure"}


def test_each_fault_on_redis_finds_its_own_flaw(queue):
    queue.tests("""
        from work import *
        import socket
        pytestmark = pytest.mark.stormglass("redis", scope="module")
        def test_error(storm):
            db = connect(storm)
            with storm.each_call("error"):
                db.srem("todo", "a")
                try: db.sadd("done", "a")
                except redis.ConnectionError: db.sadd("todo", "a")
            assert db.sunion("todo", "done")
        def test_reconnect(storm):
            db = connect(storm, retries=1)
            with storm.each_call("reset,reconnect"): finish(db)
            assert db.sunion("todo", "done")
        def test_late(storm):
            db = connect(storm, timeout=2)
            with storm.each_call("reset,late"):
                try: db.incr("n")
                except redis.TimeoutError: db.incr("n")
            assert int(db.get("n") or 0) <= 1
        def test_old_answer(storm):
            endpoint = storm.endpoint()
            with socket.create_connection((endpoint.host, endpoint.port), 2) as raw, storm.each_call("late"):
                for word in b"ab":
                    raw.sendall(b"*2\\r\\n$4\\r\\nECHO\\r\\n$1\\r\\n%c\\r\\n" % word)
                    try: assert raw.recv(7)[4] == word
                    except TimeoutError: pass
    """)
    assert set(queue.run().values()) == {"failure"}
    for name, fault in {"error": "error", "reconnect": "reconnect", "late": "late", "old_answer": "late"}.items():
        assert f"STORMGLASS_CALL='{fault} " in queue.text[name]


def test_http_gets_a_status_after_the_server_has_acted_and_half_a_body(project):
    project.write("shop.py", SHOP)
    project.tests("""
        from shop import *
        pytestmark = pytest.mark.stormglass("fixture:shop", scope="module")
        def test_status(storm):
            orders.clear()
            with storm.each_call("error"):
                if post(storm).status == 503: post(storm)
            assert len(orders) == 1
        @pytest.mark.parametrize("size", [100, None], ids=["unchecked", "checked"])
        def test_body(storm, size):
            with storm.each_call("cut") as block: body = post(storm).read(size)
            assert not block.succeeded or len(body) == 20
    """)
    assert project.run() == {"status": "failure", "body[unchecked]": "failure", "body[checked]": "passed"}
    assert "error after:call(POST /orders)" in project.text["status"]


def test_postgresql_announces_the_end_of_its_connection(project):
    project.tests("""
        import psycopg
        @pytest.mark.stormglass("postgres")
        def test_notice(storm):
            with psycopg.connect(storm.url(), autocommit=True) as db, storm.each_call("error") as block:
                db.execute("SELECT 1 WHERE to_tsvector('a') @@ to_tsquery('a')")
            assert block.succeeded or isinstance(block.error, psycopg.errors.AdminShutdown)
    """)
    assert project.run() == {"notice": "passed"}
    assert "(1 error); 1 ended the block" in project.output()


def test_waiting_until_the_bound_is_no_hang_and_wrong_faults_are_refused(queue):
    queue.tests("""
        from work import *
        pytestmark = pytest.mark.stormglass("redis", scope="module", strict=True)
        def test_patient(storm):
            db = connect(storm, retries=-1)
            with storm.each_call(["outage=200ms", "late=200ms"]) as block: finish(db)
            assert block.succeeded and db.scard("done") == 1
        def test_unknown(storm):
            with storm.each_call("kill"): pass
    """)
    assert queue.run() == {"patient": "passed", "unknown": "failure"}
    assert "expected `all`" in queue.text["unknown"]


def test_the_middle_of_a_long_block_is_tried(queue):
    queue.tests("""
        from work import *
        @pytest.mark.stormglass("redis")
        def test_loops(storm):
            db = connect(storm)
            with storm.each_call():
                for step in range(55):
                    try: db.incr(step)
                    except redis.ConnectionError: db.incr(step, int(step == 27))
            assert int(db.get(27) or 0) <= 1
    """)
    assert queue.run() == {"loops": "failure"}
    assert "after:call(INCRBY)#28" in queue.text["loops"]


@pytest.mark.quick
def test_a_leak_is_a_finding_with_its_point(queue):
    queue.tests("""
        from work import *
        pytestmark = pytest.mark.stormglass("redis", scope="module", args=["--recovery-limit=2s"])
        @pytest.mark.parametrize("leaks", [True, False])
        def test_slots(storm, leaks, slots={True: 2, False: 2}):
            db = connect(storm)
            assert slots[leaks] > 0
            with storm.each_call():
                slots[leaks] -= 1
                try: db.incr("n")
                finally: slots[leaks] += not leaks
                slots[leaks] += leaks
    """)
    assert queue.run() == {"slots[True]": "failure", "slots[False]": "passed"}
    assert "`after:call(INCRBY)#1` has done lasting damage" in queue.text["slots[True]"]


def test_damage_is_blamed_on_its_own_point_unless_it_ends_by_itself(queue):
    queue.tests("""
        from work import *
        pytestmark = pytest.mark.stormglass("redis", scope="module", args=["--recovery-limit=3s"])
        @pytest.mark.parametrize("lease", [None, 500])
        def test_lock(storm, lease):
            db = redis.Redis.from_url(storm.url())
            with storm.each_call("reset"):
                if not db.set(f"lock {lease}", 1, nx=True, px=lease): raise TimeoutError
                db.delete(f"lock {lease}")
    """)
    assert queue.run() == {"lock[None]": "failure", "lock[500]": "passed"}
    assert "`after:call(SET)#1` has done lasting damage" in queue.text["lock[None]"]


def test_a_circuit_breaker_does_not_hide_the_later_points(queue):
    queue.tests("""
        from work import *
        import time
        open_until = [0]
        def charge(db):
            if time.monotonic() < open_until[0]: return
            try: db.incr("charges")
            except redis.ConnectionError:
                open_until[0] = time.monotonic() + 2
                db.incr("charges")
        @pytest.mark.stormglass("redis")
        def test_charge(storm):
            db = connect(storm)
            with storm.each_call(): charge(db)
            assert int(db.get("charges") or 0) <= 1
    """)
    assert queue.run() == {"charge": "failure"}
    assert "STORMGLASS_CALL='after:call(INCRBY)#1'" in queue.text["charge"]


def test_a_wrong_result_fails_although_the_next_call_repairs_it(queue):
    queue.tests("""
        from work import *
        unsent = []
        @pytest.mark.stormglass("redis")
        def test_order(storm):
            db = connect(storm)
            with storm.each_call("reset") as block:
                unsent.append("item")
                db.rpush("order", *unsent)
                unsent.clear()
            assert not block.succeeded or db.llen("order") == 1
    """)
    assert queue.run() == {"order": "failure"}
    assert "`before:call(RPUSH)#1` has done lasting damage" in queue.text["order"]


def test_a_connection_to_redis_outlives_its_error(queue):
    queue.tests("""
        from work import *
        @pytest.mark.stormglass("redis")
        def test_refused(storm):
            db = connect(storm)
            connection = db.client_id()
            with storm.each_call("error"):
                try: db.incr("n")
                except redis.ReadOnlyError: db.incr("n")
            assert (db.get("n"), db.client_id()) == (b"1", connection)
    """)
    assert queue.run() == {"refused": "passed"}
    assert "(1 error)" in queue.output()


@pytest.mark.parametrize("fault", ["partition@pay", "partition@clients+pay"])
def test_a_call_to_another_server_does_not_notice_a_partition(project, fault):
    project.write("shop.py", SHOP)
    project.tests(f"""
        from shop import *
        import redis
        pytestmark = pytest.mark.stormglass({{"db": "redis", "pay": "fixture:shop"}}, scope="module", strict=True)
        @pytest.mark.parametrize("calls_pay", [False, True])
        def test_cut_off(storm, calls_pay):
            url = storm.url("pay")
            with storm.fault("{fault}"):
                redis.from_url(storm.url("db")).get("a")
                if calls_pay:
                    with pytest.raises(OSError): urllib.request.urlopen(url, b"", 0.2)
    """)
    assert project.run() == {"cut_off[False]": "failure", "cut_off[True]": "passed"}


@pytest.mark.parametrize("fault", ["pause", "partition", "network:lag=1s"])
def test_a_fault_on_a_server_of_the_user_that_nothing_calls_fails(project, fault):
    role = """
        [role.NAME]
        command = "python3"
        args = ["-m", "http.server", "--bind", "{{ node.client_ip }}", "8100"]
        port = 8100
    """
    worker = '[role.worker]\ncommand = "sleep"\nargs = ["600"]\n'
    project.write("roles.toml", role.replace("NAME", "prices") + role.replace("NAME", "stock") + worker)
    project.tests(f"""
        import urllib.request
        @pytest.mark.stormglass("roles.toml", scope="module")
        @pytest.mark.parametrize("role", ["stock", "worker"])
        def test_idle(storm, role):
            with storm.fault("{fault}@" + role): urllib.request.urlopen(storm.url("prices"))
    """)
    # A paused worker may leave work undone, but this one sends nothing that a fault on its links could affect.
    assert project.run() == {"idle[stock]": "failure", "idle[worker]": "passed" if fault == "pause" else "failure"}
    assert "nothing called stock-1" in project.text["idle[stock]"]
