"""A fault that did not happen, or that missed the application, does not pass in silence."""

import pytest


@pytest.mark.quick
def test_only_an_explicit_catch_excuses_a_fault_that_did_not_happen(project):
    project.tests("""
        import contextlib, pytest_stormglass as library
        pytestmark = pytest.mark.stormglass("redis", scope="module")
        def idle(storm): return storm.fault("network:reset", when="after:call(INCR)")
        def test_broad_raises(storm):
            with pytest.raises(Exception), idle(storm): pass
        def test_broad_except(storm):
            try: storm.inject("partiton")
            except Exception: pass
        def test_broad_inside(storm):
            with contextlib.suppress(StormglassError):
                try: storm.inject("partiton")
                except: pass
        def test_broad_after_exact(storm):
            with pytest.raises(StormglassError): storm.inject("partiton")
            with pytest.raises(Exception): storm.inject("partiton")
        @pytest.mark.xfail(strict=True)
        def test_broad_xfail(storm):
            with idle(storm): pass
        @pytest.mark.xfail
        def test_broad_did_not_raise(storm):
            with idle(storm), pytest.raises(OSError): pass
        def test_raises(storm):
            with pytest.raises(StormglassError), idle(storm): pass
        def test_except(storm):
            try: storm.inject("partiton")
            except (KeyError, library.StormglassError): pass
        def test_variable(storm):
            expectation = pytest.raises(StormglassError)
            with expectation: storm.inject("partiton")
        def test_unittest(storm): unittest.TestCase().assertRaises(StormglassError, storm.inject, "partiton")
        async def test_task(storm):
            with pytest.raises(StormglassError): await asyncio.create_task(storm.aio.inject("partiton"))
        async def test_thread(storm):
            with pytest.raises(StormglassError): await asyncio.to_thread(storm.inject, "partiton")
        def test_expect(storm):
            with pytest.raises(Exception) as caught: storm.inject("partiton")
            caught.value.expect()
    """)
    results = project.run()
    assert results == {name: "failure" if name.startswith("broad") else "passed" for name in results}
    assert "did not take effect" in project.text["broad_did_not_raise"]


@pytest.mark.parametrize("strict", [None, "false", "true"])
def test_a_fault_that_nothing_could_notice_fails_unless_strict_is_off(project, strict):
    project.write("two.toml", 'role.sessions.target = "redis"\nrole.cache.target = "redis"')
    project.tests("""
        import redis
        pytestmark = pytest.mark.stormglass("two.toml")
        def read(storm, fault, role):
            with storm.fault(fault), redis.Redis.from_url(storm.url(role)) as db: db.get("price")
        @pytest.mark.parametrize("fault", ["kill", "pause", "partition", "network:lag=1s"])
        def test_wrong_address(storm, fault): read(storm, fault + "@cache", "sessions")
        def test_no_place(storm):
            storm.url("sessions"), storm.url("cache")
            storm.inject("kill")
        def test_skipped(storm):
            with storm.fault("pause@cache"): pytest.skip()
        def test_untouched(storm): read(storm, "network:loss=100%@cache", "cache")
        @pytest.mark.stormglass("redis", strict=False)
        def test_cache_hit(storm): storm.inject("pause")
    """)
    results = project.run("-n1", *(["-o", f"stormglass_strict={strict}"] if strict else []))
    assert results.pop("no_place") == ("failure" if strict == "true" else "passed")
    assert results.pop("skipped") == "pytest.skip"
    assert results.pop("untouched") == "failure"
    assert results.pop("cache_hit") == "passed"
    assert set(results.values()) == {"passed" if strict == "false" else "failure"}
    assert "StormglassWarning" in project.output().partition("warnings summary")[2]


@pytest.mark.parametrize("has_called", [False, True])
def test_a_kill_of_a_server_that_was_never_called_is_not_silent(project, has_called):
    project.tests(f"""
        import redis
        @pytest.mark.stormglass("redis", strict=True)
        def test_kill(storm):
            with redis.Redis.from_url(storm.url()) as db:
                if {has_called}: db.get("price")
                with storm.fault("kill"), pytest.raises(redis.ConnectionError): db.get("price")
    """)
    assert project.run() == {"kill": "passed"}
    assert ("cannot see a refused connection" in project.output()) != has_called


def test_a_survived_error_can_be_allowed(project):
    project.setting("server.toml", "log_ignore = no order", "log_ignore = another", "strict = true")
    project.tests("""
        def test_setting(storm): ask(storm, "SURVIVE")
        @pytest.mark.stormglass("server.toml", log_ignore=["no order"])
        def test_marker(storm): ask(storm, "SURVIVE")
        @pytest.mark.stormglass("server.toml")
        def test_neither(storm): ask(storm, "SURVIVE")
    """)
    assert project.run() == {"setting": "passed", "marker": "passed", "neither": "failure"}
    assert "log_ignore" in project.text["neither"]


def test_a_point_hits_the_call_that_does_the_work(project):
    project.tests("""
        import redis
        pytestmark = pytest.mark.stormglass("redis")
        @pytest.mark.parametrize("name, when", [("INCRBY", "after:call"), ("EVALSHA", "after:call(EVALSHA)")])
        def test_first_use(storm, name, when):
            with redis.Redis.from_url(storm.url()) as db:
                script = db.register_script("return redis.call('incr', 'n')")
                with pytest.raises(redis.ConnectionError), storm.fault("network:reset", when=when) as fault:
                    script() if name == "EVALSHA" else db.incr("n")
                assert db.get("n") == b"1"
                assert fault.evidence["network_call"]["name"].startswith(name)
        def test_new_connections(storm):
            with storm.fault("network:half-open=100%/for=2s"):
                for _ in range(2):
                    with pytest.raises(TimeoutError): ask(storm, "GET n", timeout=0.1)
    """)
    assert set(project.run().values()) == {"passed"}
