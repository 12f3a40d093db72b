"""However pytest ends during a fault, no process, listening port or mount is left."""

import os
import signal
from pathlib import Path

import pytest
from pytest_stormglass.waiting import eventually

TCP_LISTEN = "0A"
TEST = """
    @pytest.mark.stormglass("redis", scope="{scope}")
    def test_ending(storm):
        port = storm.endpoint().port
        with storm.fault("{fault}"):
            Path("in-force").write_text(str(port))
            # With a length, the test waits inside the call that heals.
            if "=10m" not in "{fault}":
                storm.eventually(Path("fail").exists, within=600)
                assert False
"""
# How each ending is caused, and pytest's exit code. SIGALRM is what the timer of pytest-timeout sends.
ENDINGS = {
    "failure": (lambda project: project.write("fail", ""), 1),
    "timeout": (lambda project: project.runner.send_signal(signal.SIGALRM), 1),
    "ctrl-c": (lambda project: os.killpg(project.runner.pid, signal.SIGINT), 2),
    "sigterm": (lambda project: project.runner.terminate(), -signal.SIGTERM),
    "sigkill": (lambda project: project.runner.kill(), -signal.SIGKILL),
    "sigkill-group": (lambda project: os.killpg(project.runner.pid, signal.SIGKILL), -signal.SIGKILL),
}
CASES = [
    ("failure", "pause", "function", 0),
    ("failure", "disk:lose-unsynced", "session", 0),
    ("failure", "partition", "module", 1),
    ("timeout", "pause=10m", "function", 0),
    ("timeout", "partition", "session", 0),
    ("timeout", "kill", "module", 0),
    ("ctrl-c", "pause=10m", "function", 0),
    ("ctrl-c", "network:lag=1s", "session", 0),
    ("ctrl-c", "pause", "session", 1),
    ("sigterm", "pause", "module", 0),
    pytest.param("sigkill", "pause", "function", 0, marks=pytest.mark.quick),
    ("sigkill", "partition", "session", 0),
    ("sigkill", "disk:lose-unsynced", "function", 0),
    ("sigkill", "pause=10m", "session", 1),
    ("sigkill", "partition", "function", 1),
    ("sigkill-group", "pause", "session", 1),
]


def listeners(port, table="/proc/net/tcp"):
    """Returns inodes, because another program can take the port once it is free."""
    rows = map(str.split, Path(table).read_text().splitlines())
    return {row[9] for row in rows if row[1].endswith(f":{port:04X}") and row[3] == TCP_LISTEN}


@pytest.mark.parametrize(("ending", "fault", "scope", "workers"), CASES)
def test_nothing_is_left(project, ending, fault, scope, workers):
    project.tests(TEST.format(fault=fault, scope=scope))
    project.start("--timeout=600", "--timeout-method=signal", f"-n{workers}")
    port = int(eventually((project.path / "in-force").read_text, within=60, ignoring=FileNotFoundError))
    # The port of a server that is down does not listen.
    is_down = fault in ("kill", "disk:lose-unsynced")
    sockets = set() if is_down else eventually(lambda: listeners(port))
    if fault.startswith("pause"):
        assert "redis-server" in project.processes().values()

    cause, exit_code = ENDINGS[ending]
    cause(project)

    assert project.runner.wait() == exit_code
    # A runner that ends in order waits for the clean-up.
    is_orderly = exit_code > 0 and not workers
    eventually(lambda: not project.processes(), within=0 if is_orderly else 60)
    # A process that exits loses its environment before its sockets.
    eventually(lambda: not sockets & listeners(port), within=0 if is_orderly else 60)
    assert str(project.path) not in Path("/proc/self/mountinfo").read_text()
    if exit_code == 1:
        assert f"active faults: {fault}" in project.output()


@pytest.mark.parametrize("workers", [0, 1])
def test_nothing_of_the_setting_is_left_after_sigkill(project, workers):
    project.setting("redis", "env.REDIS_URL = {{ url }}")
    project.tests(TEST.format(fault="pause=10m", scope="session"))
    project.start(f"-n{workers}")
    eventually((project.path / "in-force").exists, within=60)
    project.runner.kill()
    eventually(lambda: not project.processes(), within=60)


def test_fixtures_can_clean_up_after_ctrl_c_in_a_long_fault(project):
    project.tests("""
        @pytest.fixture
        def cleans_up(storm):
            yield
            Path("answer").write_text(ask(storm))
        @pytest.mark.stormglass("redis")
        def test_ending(storm, cleans_up):
            with storm.fault("pause=10m"):
                signal.signal(signal.SIGALRM, signal.default_int_handler)
                signal.setitimer(signal.ITIMER_REAL, 0.3)
    """)
    project.start()
    assert project.runner.wait() == 2
    assert (project.path / "answer").read_text() == "+PONG"


def test_nothing_is_left_after_a_timeout_that_exits_at_once(project):
    project.tests("""
        @pytest.fixture
        def paused(storm):
            Path("port").write_text(str(storm.endpoint().port))
            storm.inject("pause")
            Path("tcp").write_text(Path("/proc/net/tcp").read_text())
        @pytest.mark.stormglass("redis")
        @pytest.mark.timeout(0.1, method="thread", func_only=True)
        def test_ending(storm, paused): ask(storm)
    """)
    project.start()
    assert project.runner.wait() == 1
    assert "+ Timeout +" in project.output()
    eventually(lambda: not project.processes(), within=60)
    port = int((project.path / "port").read_text())
    assert not listeners(port, project.path / "tcp") & listeners(port)
    assert str(project.path) not in Path("/proc/self/mountinfo").read_text()
