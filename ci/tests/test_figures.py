"""Tests how the guards of the figures judge, and that the pages have the figures that they guard."""

import contextlib
import fnmatch
import io
import json
import re
import shutil
import sys
import tempfile
import tomllib
import unittest
from pathlib import Path
from unittest import mock

CI = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(CI / "measure"))

import figures
import hunts

GUARDS = tomllib.loads((CI / "figures.toml").read_text())
NUMBERS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]


def run(exit_code, *anomalies):
    return {"exit_code": exit_code, "anomalies": list(anomalies), "reason": "the reason", "rerun": "the command"}


def failed(exit_code, *findings):
    return {**run(exit_code), "known": {"wanted": [{"field": "finding", "name": name} for name in findings]}}


def case(name, *runs, controls=(0,)):
    return {"name": name, "expected": "invalid:lost|diverged", "runs": runs, "controls": [run(it) for it in controls]}


def case_names(*suites):
    return [it["name"] for name in suites for it in tomllib.loads((CI / f"suites/{name}.toml").read_text())["case"]]


class Judging(unittest.TestCase):
    def setUp(self):
        self.printed = self.enterContext(contextlib.redirect_stdout(io.StringIO()))


class CorrectSystems(Judging):
    zookeeper = "short/zookeeper/set/--profile disk"
    postgres = "short/postgres/counter/--profile brutal"
    empty_lock_file = 'no-restart: UTC [#] FATAL: lock file "postmaster.pid" is empty'

    def problems(self, *cases):
        guard = GUARDS["correct-systems"]
        valid = [run(0)] * (guard["total"] - sum(len(it["runs"]) for it in cases))
        return list(figures.judge_correct(guard, [case("valid", *valid), *cases]))

    def test_a_known_defect_passes_and_is_printed(self):
        self.assertEqual(self.problems(case(self.zookeeper, failed(1, "lost: set", "incomparable: set"))), [])
        self.assertRegex(self.printed.getvalue(), r"known defect .*ZooKeeper.*the reason\n.*the command")
        self.assertEqual(self.problems(case(self.postgres, failed(3, self.empty_lock_file))), [])
        self.assertRegex(self.printed.getvalue(), r"known defect .*PostgreSQL.*the reason\n.*the command")

    def test_any_other_failure_fails(self):
        for other in (
            case("short/etcd/set/--profile brutal", failed(1, "lost: set")),
            case(self.zookeeper, failed(1, "lost: set", "duplicated: set")),
            case(self.zookeeper, failed(1, "incomparable: set")),
            case(self.zookeeper, run(1)),
            case(self.zookeeper, failed(3, self.empty_lock_file)),
            case(self.postgres, failed(3, "no-restart: PANIC: could not locate a valid checkpoint record")),
            case(self.postgres, failed(1, self.empty_lock_file, "lost: set")),
            case(self.zookeeper, run(255)),
        ):
            self.assertEqual(len(self.problems(other)), 1, other)

    def test_only_a_few_runs_may_be_unknown(self):
        most = [run(2)] * GUARDS["correct-systems"]["most_undecided"]
        self.assertEqual(self.problems(case("a", *most)), [])
        self.assertTrue(self.problems(case("a", *most, run(2))))

    def test_missing_runs_fail(self):
        self.assertTrue(list(figures.judge_correct(GUARDS["correct-systems"], [case("a", run(0))])))


class KnownFailures(Judging):
    def problems(self, *cases):
        return list(figures.judge_reproduced({"total": 1}, cases))

    def test_one_run_with_the_anomaly_is_enough(self):
        self.assertEqual(self.problems(case("a", run(0), run(1, "diverged"), controls=[2])), [])

    def test_another_anomaly_a_skipped_case_or_a_bad_control_fails(self):
        for wrong in (
            case("a", run(1, "stale-read"), run(2)),
            case("a"),
            case("a", run(1, "lost"), controls=[1]),
            case("a", run(1, "lost"), controls=[]),
        ):
            self.assertEqual(len(self.problems(wrong)), 1, wrong)
        self.assertTrue(self.problems())

    def test_a_failed_recovery_counts_only_where_it_is_expected(self):
        stops = {"expected": "not-recovered"}
        self.assertEqual(self.problems(case("a", run(0), run(3)) | stops), [])
        for wrong in (
            case("a", run(3)),
            case("a", run(1, "lost")) | stops,
            case("a", run(3), controls=[3]) | stops,
        ):
            self.assertEqual(len(self.problems(wrong)), 1, wrong)

    def test_the_results_of_an_earlier_suite_do_not_count(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        write = """mkdir "$2/suite" && echo '{"cases": [7]}' >"$2/suite/results.json" && exit 1"""
        self.assertEqual(figures.cases_of(["sh", "-c", write, "sh"]), [7])
        self.assertEqual(figures.cases_of(["true"]), [])

    def test_the_script_for_real_systems_builds_no_program_of_its_own(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        Path("ci/measure").mkdir(parents=True)
        shutil.copy(CI / "real", "ci")
        shutil.copytree(CI / "suites", "ci/suites")
        # This directory has no crate, so a build would fail.
        scripts = {"ci/setup.sh": "", "ci/servers": "", "ci/measure/libraries": "", "given": 'echo "$@" >arguments'}
        for name, body in scripts.items():
            Path(name).write_text(f"#!/bin/sh\n{body}\n")
            Path(name).chmod(0o755)
        figures.suite_cases("./given", {"real": ["consul"], "flags": "--runs 4"})
        self.assertIn("suite --only consul* --runs 4", Path("arguments").read_text())


class WithoutSandbox(Judging):
    def problems(self, without, within, controls=(0,)):
        """Each string names the bugs that are found, of the ten from 0 to 9."""

        def cases(found):
            return [case(it, run(1, "lost") if it in found else run(0), controls=controls) for it in "0123456789"]

        return list(figures.judge_compared({"total": 10, "least_share": 0.9}, cases(without), cases(within)))

    def test_only_the_bugs_that_the_sandbox_shows_count(self):
        self.assertEqual(self.problems("012345678", "0123456789"), [])
        self.assertEqual(self.problems("01", "01"), [])
        self.assertTrue(self.problems("01234567", "0123456789"))
        self.assertTrue(self.problems("123", "01"))
        self.assertTrue(self.problems("", ""))

    def test_an_accused_or_missing_control_fails(self):
        for controls in ([1], [3], []):
            self.assertTrue(self.problems("0", "0", controls), controls)


class Hunts(Judging):
    def find(self, *anomalies):
        """Replaces the program by one whose hunts find these anomalies in turn."""
        findings = [{"anomalies": [it], "seconds": 0.0, "fingerprint": it} for it in anomalies]
        answers = [mock.Mock(stdout=json.dumps({"runs": 1, "findings": [it]}), stderr="") for it in findings]
        return self.enterContext(mock.patch.object(hunts, "call", side_effect=answers))

    def problems(self, **fields):
        guard = {"mode": "known", "names": ["rabbitmq-*"], "budget": "1s", "seed": 1, "total": 2, "floor": 1}
        return list(figures.hunted("stormglass", guard | fields))

    def test_the_floor_counts_only_the_anomalies_of_the_failure(self):
        self.find("stale-read", "lost")
        self.assertEqual(self.problems(), [])
        self.find("stale-read", "duplicated")
        self.assertTrue(self.problems())

    def test_a_guard_ends_once_it_cannot_pass(self):
        program = self.find("stale-read", "lost")
        self.assertTrue(self.problems(floor=2))
        self.assertEqual(program.call_count, 1)

    def test_an_empty_selection_fails(self):
        self.assertTrue(self.problems(names=["absent"], floor=0))

    def test_a_hunt_gets_no_workload_and_no_faults(self):
        for failure in hunts.known_failures():
            self.assertTrue(all(word.startswith("--opt=") for word in failure.words[1:]), failure)

    def test_the_script_fails_if_it_finds_nothing(self):
        self.enterContext(mock.patch.object(sys, "argv", ["", "stormglass", "known", "1s", "1", "mongodb-*"]))
        self.find("lost", "stale-read")
        self.assertEqual([hunts.main(), hunts.main()], [0, 1])


class Unseen(Judging):
    def problems(self, keeps_up):
        guard = {"programs": ["development"], "cpu_seconds": 1, "seeds": [1], "release": "r"}
        self.enterContext(mock.patch.object(figures, "keeps_up_with_release", return_value=keeps_up))
        return list(figures.unseen("stormglass", guard))

    def test_a_failed_comparison_fails(self):
        self.assertEqual(self.problems(keeps_up=True), [])
        self.assertTrue(self.problems(keeps_up=False))

    def test_the_guards_compare_with_the_last_release(self):
        last = re.search(r"ci/api/libraries (\w+)", (CI / "stages.toml").read_text())[1]
        self.assertEqual({it["release"] for it in GUARDS.values() if it["kind"] == "unseen"}, {last})


class Speed(Judging):
    def problems(self, program, cpu_seconds):
        with mock.patch.object(figures, "cpu_seconds_of_children", side_effect=[5, 5 + cpu_seconds]):
            return list(figures.speed(program, {"target": "t", "seeds": 100, "floor": 1000}))

    def test_a_slow_or_failed_simulation_fails(self):
        self.assertEqual(self.problems("true", 6), [])
        self.assertTrue(self.problems("true", 7))
        self.assertTrue(self.problems("false", 1))


class RealGuards(unittest.TestCase):
    def test_the_pages_have_the_figures_of_the_guards(self):
        def share(mode):
            parts = [it for it in GUARDS.values() if it.get("mode", it["kind"]) == mode]
            found = sum(it["measured"] for it in parts)
            total = sum(it["total"] for it in parts)
            return f"all {total}" if found == total else f"{found} of {total}"

        correct = GUARDS["correct-systems"]
        headlines = [
            f"{correct['total']} runs",
            *(f"{NUMBERS[count]} `{verdict}`" for verdict, count in correct["measured"].items()),
            f"{share('unseen')} unseen mistakes",
        ]
        others = [
            f"{share('simulated')} seeded bugs",
            share("local"),
            f"{share('known')} known failures",
            f"{sum(it['total'] for it in GUARDS.values() if 'real' in it)} known failures of real systems",
            f"{GUARDS['simulation-speed']['measured']:,} seeds a minute",
        ]
        for page, expected in {"README.md": headlines, "docs/about/measurements.md": headlines + others}.items():
            text = " ".join((CI.parent / page).read_text().split())
            for figure in expected:
                found = re.search(rf"(?<![\w,])(?<!\d to ){re.escape(figure)}(?!\d)", text)
                self.assertTrue(found, f"{page} lacks `{figure}`; change it and ci/figures.toml together")

    def test_the_floors_of_hunts_stay_close_to_their_figures(self):
        for name, guard in GUARDS.items():
            if guard["kind"] == "hunted":
                self.assertIn(guard["measured"] - guard["floor"], (1, 2, 3), name)

    def test_each_known_failure_has_one_guard(self):
        names = case_names("real", "endpoints")
        guarded = []
        for guard in (it for it in GUARDS.values() if "real" in it):
            selected = [name for prefix in guard["real"] for name in fnmatch.filter(names, f"{prefix}*")]
            self.assertEqual(len(selected), guard["total"], selected)
            guarded += selected
        self.assertCountEqual(guarded, names)

    def test_the_hunts_in_databases_select_their_totals(self):
        for guard in (it for it in GUARDS.values() if it.get("mode") == "known"):
            self.assertEqual(len(hunts.select("", "known", guard["names"])), guard["total"])

    def test_each_guard_has_a_stage(self):
        stages = tomllib.loads((CI / "stages.toml").read_text())["stages"]
        for name, guard in GUARDS.items():
            self.assertIn(guard["kind"], figures.KINDS)
            self.assertEqual(stages[name]["run"], [f'ci/measure/figures.py "$PROGRAM" {name}'])
