"""Servers that Stormglass has not started."""

import socket
import socketserver
import threading

import pytest


class Pong(socketserver.StreamRequestHandler):
    def handle(self):
        for _ in self.rfile:
            self.wfile.write(b"+PONG\r\n")


@pytest.fixture(autouse=True)
def stub(project):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Pong) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        project.env["STUB"] = f"redis://127.0.0.1:{server.server_address[1]}/3"
        yield
        server.shutdown()


@pytest.mark.quick
def test_servers_are_a_string_a_list_a_dict_or_a_fixture(project):
    project.tests("""
        STUB = os.environ["STUB"]
        @pytest.fixture
        def late(): return STUB
        TARGETS = [f"db={STUB}", ["db=env:STUB"], {"db": "fixture:late"}]
        @pytest.mark.parametrize("_", [pytest.param(0, marks=pytest.mark.stormglass(it)) for it in TARGETS])
        def test_reset(storm, _):
            assert storm.url("db") == f"redis://{storm.address()}/3" != STUB
            with storm.fault("network:reset@db", when="after:call"), pytest.raises(ConnectionError):
                ask(storm)
            assert ask(storm) == "+PONG"
    """)
    assert list(project.run().values()) == ["passed"] * 3


def test_the_setting_takes_a_fixture(project):
    project.setting("target = db=fixture:container")
    project.tests("""
        @pytest.fixture(scope="session")
        def container(): return os.environ["STUB"]
        @pytest.fixture(scope="session")
        def url(session_storm): return session_storm.url("db")
        def test_plain(url): pass
        def test_fault(url, storm): assert url == storm.url("db") != os.environ["STUB"]
    """)
    assert project.run() == {"plain": "passed", "fault": "passed"}


def test_a_variable_that_the_setting_overwrites_still_names_the_real_server(project):
    project.setting("target = env:STUB", "env.STUB = {{ url }}")
    project.write(
        "conftest.py",
        # A worker that went through the proxy of the main process would now fail.
        "def pytest_xdist_setupnodes(config): config.pluginmanager.get_plugin('stormglass-Suite').deployment.stop()",
    )
    project.tests("""
        def test_worker(storm):
            assert os.environ["STUB"] == storm.url()
            assert ask(storm) == "+PONG"
    """)
    assert project.run("-n1") == {"worker": "passed"}


def test_a_local_port_that_is_taken_is_an_error(project):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        project.tests(f'@pytest.mark.stormglass({{"db:{port}": "env:STUB"}})\ndef test_taken(storm): pass')
        assert project.run() == {"taken": "error"}
    assert str(port) in project.text["taken"]
