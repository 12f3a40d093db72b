"""Scopes, fixtures and workers."""


def test_tests_share_within_their_scope_and_begin_healed(project):
    source = """
        pytestmark = pytest.mark.stormglass("redis", scope="module", strict=False)
        @pytest.fixture(scope="module")
        def counter(module_storm):
            yield lambda: ask(module_storm, "INCR n")
            assert ask(module_storm) == "+PONG"
        @pytest.fixture
        def cleans_up(storm):
            yield
            assert ask(storm) == "+PONG"
        def test_first(counter, storm):
            assert counter() == ":1"
            storm.inject("pause")
        def test_second(counter): assert counter() == ":2"
        @pytest.mark.stormglass("redis")
        def test_own(storm, cleans_up):
            assert ask(storm, "INCR n") == ":1"
            storm.inject("kill")
        @pytest.mark.stormglass("redis", scope="class")
        class TestClass:
            @pytest.mark.parametrize("n", [":1", ":2"])
            def test_class(self, class_storm, n): assert ask(class_storm, "INCR n") == n
        @pytest.mark.stormglass("redis", scope="session")
        def test_session(session_storm): assert ask(session_storm, "INCR n") == f":{__name__[-1]}"
    """
    project.tests(source, "test_1.py")
    project.tests(source, "test_2.py")
    assert set(project.run().values()) == {"passed"}
    assert not list(project.path.rglob("report.html"))


def test_a_wider_fixture_never_gets_another_deployment_than_its_test(project):
    project.tests("""
        @pytest.mark.stormglass("redis", scope="module")
        def test_first(module_storm): pass
        @pytest.mark.stormglass("redis")
        def test_other(module_storm): pass
        @pytest.mark.stormglass("redis")
        def test_narrow(session_storm): pass
    """)
    assert project.run() == {"first": "passed", "other": "error", "narrow": "error"}
    assert "another marker" in project.text["other"]
    assert 'set scope="session"' in project.text["narrow"]


def test_workers_have_their_own_deployments(project):
    project.tests("""
        @pytest.mark.stormglass("redis", scope="session", strict=False)
        def test_worker(storm, worker_id):
            assert ask(storm, "INCR n") == ":1"
            with storm.fault("pause"):
                Path(worker_id).touch()
                storm.eventually(lambda: Path("gw0").exists() and Path("gw1").exists())
                assert worker_id == "gw0"
    """)
    project.run("--dist=each", "--tx=2*popen")
    assert "1 failed, 1 passed" in project.output()
    assert "active faults: pause" in project.output()


def test_the_next_test_works_after_a_timeout_in_any_call(project):
    project.tests("""
        from pytest_stormglass.link import Request
        pytestmark = pytest.mark.stormglass("redis", scope="module")
        def time_out_in(operation):
            wait = Request.wait
            def interrupted(request, *limit):
                if request._operation == operation:
                    Request.wait = wait
                    signal.raise_signal(signal.SIGALRM)
                return wait(request, *limit)
            Request.wait = interrupted
        time_out_in("start")
        def test_start(storm): pass
        def test_first(storm): time_out_in("begin")
        def test_begin(storm): pass
        @pytest.mark.parametrize("call", ["inject", "heal", "end"])
        def test_in(storm, call):
            assert ask(storm) == "+PONG"
            time_out_in(call)
            fault = storm.inject("pause=10m")
            if call == "heal": fault.heal()
        async def test_loop(storm):
            async with storm.fault("pause=10m"):
                signal.setitimer(signal.ITIMER_REAL, 0.3)
        def test_last(storm): assert ask(storm) == "+PONG"
    """)
    results = project.run("--timeout=100")
    assert results.pop("first") == results.pop("last") == "passed"
    assert list(results.values()) == ["error"] * 2 + ["failure"] * 4
    assert all("Timeout" in project.text[name] for name in results)


def test_a_fault_of_a_wider_fixture_is_not_silently_healed(project):
    project.tests("""
        pytestmark = pytest.mark.stormglass("redis", scope="module", strict=False)
        @pytest.fixture(scope="module")
        def outage(module_storm):
            with module_storm.fault("pause"):
                yield
        @pytest.fixture
        def own_outage(module_storm):
            module_storm.inject("pause")
        def test_wide(outage): pass
        def test_narrow(own_outage): pass
    """)
    assert project.run() == {"wide": "error", "narrow": "passed"}
    assert "outside a test" in project.text["wide"]
