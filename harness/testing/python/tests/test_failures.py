"""Which test fails, and what it shows."""

import re
from pathlib import Path

import pytest


@pytest.mark.quick
def test_a_broken_program_fails_with_its_faults_and_its_report(project):
    project.tests("""
        @pytest.mark.stormglass("redis")
        def test_no_fallback(storm):
            storm.inject("partition").heal()
            assert ask(storm) == "+PONG"
            with storm.fault("pause"):
                ask(storm, timeout=0.1)
    """)
    assert project.run() == {"no_fallback": "failure"}
    section = r"- Stormglass [- ]*\nactive faults: pause\nhealed faults: partition\nreport: (.*)"
    assert re.search(section, project.output())
    report = Path(re.search(section, project.text["no_fallback"])[1]).read_text()
    lead = re.sub(r"<[^>]*>", "", report[report.index("<h1") :])[:600]
    assert "test_no_fallback" in lead
    assert "test_it.py:12" in lead


@pytest.mark.quick
@pytest.mark.parametrize("scope", ["function", "module"])
def test_a_panic_fails_the_test_during_which_it_happened(project, scope):
    project.tests(f"""
        pytestmark = pytest.mark.stormglass("server.toml", scope="{scope}")
        def test_before(storm): assert ask(storm) == "+PONG"
        def test_panic(storm): ask(storm, "PANIC")
        def test_after(storm): assert ask(storm) == "+PONG"
    """)
    assert project.run() == {"before": "passed", "panic": "failure", "after": "passed"}
    assert "the ledger is negative" in project.text["panic"]
    assert "FAILED test_it.py::test_panic" in project.output()


def test_skip_and_xfail_keep_their_meaning(project):
    project.tests("""
        pytestmark = pytest.mark.stormglass("server.toml", scope="module")
        @pytest.mark.skip
        @pytest.mark.stormglass("missing.toml")
        def test_never_started(storm): pass
        def test_skip(storm):
            with storm.fault("network:lag=1s"): pytest.skip()
        def test_panic_and_skip(storm):
            ask(storm, "PANIC")
            pytest.skip()
        @pytest.mark.xfail
        def test_known_bug(storm): assert False
        @pytest.mark.xfail(strict=True)
        def test_known_panic(storm): ask(storm, "PANIC")
        @pytest.mark.xfail(strict=True)
        def test_fixed(storm): pass
        @pytest.mark.xfail(raises=KeyError)
        def test_other_bug(storm): raise KeyError(ask(storm, "PANIC"))
    """)
    assert project.run() == {
        "never_started": "pytest.skip",
        "skip": "pytest.skip",
        "panic_and_skip": "failure",
        "known_bug": "pytest.xfail",
        "known_panic": "failure",
        "fixed": "failure",
        "other_bug": "failure",
    }
    assert "the ledger is negative" in project.text["other_bug"]


def test_each_kind_of_failure_names_its_faults(project):
    project.tests("""
        pytestmark = pytest.mark.stormglass("redis", scope="module")
        @pytest.fixture
        def broken(storm):
            with storm.fault("pause"): raise KeyError
        def test_fixture(broken): pass
        def test_caught(storm):
            with pytest.raises(KeyError), storm.fault("pause"): raise KeyError
            assert False
        def test_wrapped(storm):
            try:
                with storm.fault("pause"): raise KeyError
            except KeyError as error:
                raise ValueError("\\udc80" + "x" * 5000) from error
        async def test_async(storm):
            async with storm.fault("pause"): assert False
        class TestCase(unittest.TestCase):
            @pytest.fixture(autouse=True)
            def take(self, storm): self.storm = storm
            def test_unittest(self):
                with self.storm.fault("pause"): self.fail()
        def test_typo(storm): storm.inject("pause@nowhere")
        def test_no_block(storm): storm.fault("pause")
    """)
    results = project.run()
    assert results.pop("fixture") == "error"
    assert set(results.values()) == {"failure"}
    for name in ["fixture", "wrapped", "async", "unittest"]:
        assert "active faults: pause" in project.text[name]
    assert "healed faults: pause" in project.text["caught"]
    assert re.search(r"test_it.py:\d+: StormglassError", project.text["typo"])
    assert "injected nothing" in project.text["no_block"]


@pytest.mark.skipif(pytest.version_tuple < (9,), reason="needs subtests")
def test_a_subtest_does_not_end_its_test(project):
    project.tests("""
        @pytest.mark.stormglass("server.toml")
        def test_parts(storm, subtests):
            with subtests.test(): pass
            ask(storm, "PANIC")
    """)
    assert project.run() == {"parts": "failure"}


def test_a_workload_has_a_verdict(project):
    project.tests("""
        pytestmark = pytest.mark.stormglass("redis", workload="set")
        def await_writes(storm):
            key = storm.eventually(lambda: ask(storm, "RANDOMKEY").split()[1:])[0]
            storm.eventually(lambda: int(ask(storm, f"SCARD {key}")[1:]) > 60)
        def test_valid(storm):
            await_writes(storm)
            assert storm.verdict().valid
        def test_lost(storm):
            await_writes(storm)
            ask(storm, "FLUSHALL")
        async def test_expected(storm):
            test_lost(storm)
            verdict = await storm.aio.verdict()
            assert not verdict
            assert verdict.verdict == "invalid" and verdict.anomaly and verdict.report.exists()
        @pytest.mark.stormglass("redis", workload="set", scope="session")
        def test_shared(storm): test_lost(storm)
    """)
    assert project.run() == {"valid": "passed", "lost": "failure", "expected": "passed", "shared": "error"}
    assert "the final check" in project.text["shared"]
