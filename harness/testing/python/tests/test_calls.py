"""The calls of `storm`."""

import asyncio

import pytest
from freezegun import freeze_time
from pytest_stormglass import Storm
from pytest_stormglass.waiting import eventually_async


@pytest.mark.quick
def test_calls_work_from_threads_and_event_loops(project):
    project.tests("""
        from concurrent.futures import ThreadPoolExecutor
        pytestmark = pytest.mark.stormglass("redis", scope="module", options={"appendfsync": "always"}, strict=False)
        def test_threads(storm):
            with ThreadPoolExecutor(8) as threads:
                assert set(threads.map(storm.address, ["n1"] * 200)) == {storm.address()}
        def test_power_failure(storm):
            ask(storm, "SET n 41")
            with storm.fault("disk:lose-unsynced") as fault:
                assert fault.nodes == storm.nodes and fault.evidence
            storm.recover()
            assert ask(storm, "INCR n") == ":42"
        async def test_the_loop_runs_during_a_call(storm):
            await storm.aio.inject("pause=10m")
            healing = asyncio.create_task(storm.aio.heal())
            assert await storm.aio.address() in await storm.aio.url()
            assert not healing.done()
            healing.cancel()
        async def test_a_cancelled_injection_is_healed(storm):
            injection = asyncio.create_task(storm.aio.inject("pause"))
            await asyncio.sleep(0)
            injection.cancel()
            await (await storm.aio.inject("partition")).heal()
            assert ask(storm) == "+PONG"
        def test_no_workload(storm):
            with pytest.raises(StormglassError, match="workload"): storm.verdict()
    """)
    assert set(project.run().values()) == {"passed"}


def test_an_endpoint_has_its_sentinels(project):
    project.tests("""
        @pytest.mark.stormglass("redis", nodes=3, keep=True, out=Path("kept runs"), faults=["pause", "kill"])
        def test_three(storm): assert len(storm.endpoint("primary").sentinel.addresses) == 3
    """)
    assert project.run() == {"three": "passed"}
    assert list(project.path.glob("kept runs/*/*/report.html"))


def test_the_death_of_the_program_fails_only_its_test(project):
    project.tests("""
        pytestmark = pytest.mark.stormglass("redis")
        def test_killed(storm):
            storm._link._process.kill()
            storm._link._reader.join()
        def test_next(storm): assert ask(storm) == "+PONG"
    """)
    assert project.run() == {"killed": "failure", "next": "passed"}
    assert "killed by signal 9" in project.text["killed"]


def on_a_loop(check, **options):
    return asyncio.run(eventually_async(check, **options))


@pytest.mark.parametrize("eventually", [Storm.eventually, on_a_loop])
def test_eventually_returns_the_value_or_the_last_problem(eventually):
    values = [{"n": 7}, {"n": 0}, {}]
    assert eventually(lambda: values.pop()["n"], ignoring=KeyError) == 7
    with pytest.raises(AssertionError, match="last returned None"):
        eventually(lambda: None, within=0)
    with pytest.raises(AssertionError, match="last raised IndexError"):
        eventually(values.pop, within=0, ignoring=(KeyError, IndexError))
    with pytest.raises(IndexError):
        eventually(values.pop)
    with pytest.raises(ValueError, match="number of seconds"):
        eventually(values.pop, within="30s")


@pytest.mark.parametrize("eventually", [Storm.eventually, on_a_loop])
def test_eventually_ends_under_a_frozen_clock(eventually):
    with freeze_time(), pytest.raises(AssertionError, match="last returned None"):
        eventually(lambda: None, within=0.1)


def test_a_coroutine_is_not_taken_for_a_true_value():
    with pytest.raises(TypeError, match="storm.aio.eventually"):
        Storm.eventually(lambda: asyncio.sleep(600))
    with pytest.raises(AssertionError, match="did not return$"):
        on_a_loop(lambda: asyncio.sleep(600), within=0)
