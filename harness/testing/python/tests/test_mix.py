"""Built-in servers, running ones and a stub in the test's process, in one target."""

import pytest

SHOP = """
import contextlib, socket, socketserver, threading
import pytest, redis

CHARGES = []

class Provider(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(ConnectionError):
            if request := self.request.recv(1000):
                CHARGES.append(request)
                self.request.sendall(b"HTTP/1.1 200 OK\\r\\nContent-Length: 0\\r\\n\\r\\n")

@pytest.fixture(scope="session")
def stub():
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Provider) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield f"http://localhost:{server.server_address[1]}"
        server.shutdown()

@pytest.fixture
def db(storm):
    CHARGES.clear()
    with redis.Redis.from_url(storm.url("db")) as db:
        db.flushall()
        yield db

def charge(storm, timeout=30):
    pay = storm.endpoint("pay")
    with socket.create_connection((pay.host, pay.port), timeout) as connection:
        connection.sendall(b"POST /charge HTTP/1.1\\r\\n\\r\\n")
        if not connection.recv(1000):
            raise ConnectionError
"""
MARKER = 'pytestmark = pytest.mark.stormglass({"db": "redis", "pay": "fixture:stub"}, scope="module")'


@pytest.fixture
def shop(project):
    project.write("shop.py", SHOP)
    return project


@pytest.mark.quick
def test_a_double_charge_across_a_database_and_a_stub_is_found(shop):
    shop.tests(f"""
        from shop import *
        {MARKER}
        def checkout(storm, db):
            if not db.get("paid"):
                charge(storm)
                db.set("paid", 1)
        def test_retry(storm, db):
            with storm.each_call():
                try: checkout(storm, db)
                except redis.ConnectionError: checkout(storm, db)
            assert len(CHARGES) <= 1
        def test_once(storm, db):
            with storm.each_call():
                if db.set("paid", 1, nx=True): charge(storm)
            assert len(CHARGES) <= 1
    """)
    assert shop.run() == {"retry": "failure", "once": "passed"}
    assert "assert 2 <= 1" in shop.text["retry"]
    assert "->db" in shop.text["retry"]
    assert "test -> pay" in shop.text["retry"]


@pytest.mark.parametrize("sandbox", ["optional", "off"])
def test_each_server_gets_its_faults(shop, sandbox):
    shop.env["STORMGLASS_SANDBOX"] = sandbox
    shop.tests(f"""
        from shop import *
        {MARKER}
        def test_kill(storm, db):
            with storm.fault("kill@db"):
                with pytest.raises(redis.ConnectionError): db.ping()
                charge(storm)
            storm.recover()
            assert db.ping()
        @pytest.mark.parametrize("fault", ["partition@pay", "network:reset=100%@pay"])
        def test_connections(storm, db, fault):
            with storm.fault(fault):
                with pytest.raises(OSError): charge(storm, timeout=1)
                assert db.ping()
            charge(storm)
        def test_point(storm, db):
            with storm.fault("network:reset", when="after:call(POST)"):
                assert db.ping()
                with pytest.raises(ConnectionError): charge(storm)
            assert len(CHARGES) == 1
        @pytest.mark.parametrize("fault, reason", [
            ("kill@pay", "only the connections"),
            ("pause@db+pay", "only the connections"),
            ("partition@db+pay", "is not between"),
            ("network:loss@pay", "can get only"),
        ])
        def test_refused(storm, fault, reason):
            with pytest.raises(StormglassError, match=reason): storm.inject(fault)
    """)
    assert list(shop.run().values()) == ["passed"] * 8


def test_the_setting_names_several_servers_and_their_options(project):
    project.setting("target = db=redis cache=redis", "options.cache.appendfsync = no", "env.CACHE = {{ cache.url }}")
    project.tests("""
        import redis
        def test_options(storm):
            assert os.environ["CACHE"] == storm.url("cache")
            for name, is_lazy in [("db", False), ("cache", True)]:
                with redis.Redis.from_url(storm.url(name), decode_responses=True) as server:
                    assert (server.config_get("appendfsync")["appendfsync"] == "no") == is_lazy
    """)
    assert project.run() == {"options": "passed"}
