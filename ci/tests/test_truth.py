"""Tests the oracle of ci/truth on small logs, and the driver's draws and grades. No test starts a process."""

import re
import sys
import tomllib
import unittest
from dataclasses import asdict
from pathlib import Path

TRUTH = Path(__file__).resolve().parents[1] / "truth"
sys.path.insert(0, str(TRUTH))

import accuracy
import deploy
import flaws
import habits
import oracle
import trial
from case import LOCAL, WAYS
from draw import draw
from oracle import availability
from oracle.harm import NEAR_LIMIT, OUT_OF_REACH, Harm, Truth
from oracle.record import Event, FaultSpan, Plan, Record, Timeline, timeline
from target_file import target_file

LOAD_END = 10
END = 20


def event(time: float, name: str, node: str = "worker-1", **fields: object) -> Event:
    return {"time": time, "event": name, "role": node.partition("-")[0], "node": node, **fields}


def call(began: float, operation: str, *arguments: object, outcome: str = "ok", value: object = None) -> Event:
    fields = {"operation": operation, "arguments": list(arguments), "began": began, "server": "api-1"}
    return event(began + 0.1, "answered", "client-1", **fields, outcome=outcome, value=value)


def probes(
    node: str = "api-1", *, fails: tuple[float, float] = (0, 0), frozen: tuple[float, float] = (0, 0), **fields: object
) -> list[Event]:
    """The independent client's writes to one node. A request that is due in `frozen` is answered at its end."""
    lines = []
    for due in (tick / 20 for tick in range(END * 20)):
        answered = frozen[1] if frozen[0] <= due < frozen[1] else due
        line = event(answered + 0.001, "probed", node, operation="write", due=due, sent=due, status=200)
        lines.append(line | {"status": 503, **fields} if fails[0] <= due < fails[1] else line)
    return lines


def record(events: list[Event], *faults: FaultSpan, workload: str = "register", **plan: object) -> Record:
    return Record(Plan(workload, **plan), Timeline(0, LOAD_END, END - 1, END, faults), events)


def codes(events: list[Event], *faults: FaultSpan, **plan: object) -> set[int]:
    return oracle.judge(record(events, *faults, **plan)).codes


def job_codes(events: list[Event], promise: str = "at-least-once", **plan: object) -> set[int]:
    submitted = [event(1.05, "accepted", "api-1", job=1), call(1, "submit", 1)]
    declared = {"workload": "jobs", "promise": promise, "workers": 2, "lists_effects": True} | plan
    return codes(submitted + events, **declared)


def attempt(time: float, count: int = 1, job: int = 1) -> list[Event]:
    names = ("took", "beginning", "began", "applying", "effects", "ending", "ended", "removed")
    return [event(time + step / 100, name, job=job, count=count, outcome="done") for step, name in enumerate(names)]


class StoredData(unittest.TestCase):
    def test_a_read_of_an_overwritten_value_is_harm(self) -> None:
        writes = [call(1, "write", "k", 1), call(2, "write", "k", 2)]
        self.assertEqual(codes([*writes, call(3, "read", "k", value=2)]), {0})
        self.assertEqual(codes([*writes, call(2.05, "read", "k", value=1)]), {0})
        self.assertEqual(codes([*writes, call(3, "read", "k", value=1)]), {1})

    def test_an_unknown_write_may_take_effect_late_but_a_refused_one_never(self) -> None:
        later = [call(2, "write", "k", 2), call(3, "read", "k", value=1)]
        self.assertEqual(codes([call(1, "write", "k", 1, outcome="info"), *later]), {0})
        self.assertEqual(codes([call(1, "write", "k", 1, outcome="fail"), *later]), {1})

    def test_a_lost_key_is_harm_even_if_no_client_read_it(self) -> None:
        lost = event(1.05, "stored", "api-1", key="k", version=1, value=None, is_as_answered=False)
        self.assertEqual(codes([call(1, "write", "k", 1), lost]), {1})

    def test_a_lost_write_that_was_overwritten_unread_allows_both_answers(self) -> None:
        lost = event(1.05, "stored", "api-1", key="k", version=1, value=None, is_as_answered=False)
        stored = event(2.05, "stored", "api-1", key="k", version=2, value=2, is_as_answered=True)
        truth = oracle.judge(record([call(1, "write", "k", 1), lost, call(2, "write", "k", 2), stored]))
        self.assertEqual((truth.codes, truth.doubt), ({0, 1}, OUT_OF_REACH))

    def test_a_counter_lies_between_its_acknowledged_and_its_possible_increments(self) -> None:
        increments = [call(1, "increment", "k", 2), call(2, "increment", "k", 3, outcome="info")]
        for value, expected in ((0, {1}), (2, {0}), (5, {0}), (7, {1})):
            self.assertEqual(codes([*increments, call(3, "read", "k", value=value)], workload="counter"), expected)

    def test_a_free_order_is_harm(self) -> None:
        self.assertEqual(codes([call(1, "order", value=0)], workload="orders"), {1})


class Jobs(unittest.TestCase):
    def test_a_job_that_left_the_queue_without_an_effect_is_lost(self) -> None:
        self.assertEqual(job_codes(attempt(2)), {0})
        self.assertEqual(job_codes([event(2, "removed", job=1)]), {1})
        self.assertEqual(job_codes([event(2, "removed", job=1)], "at-most-once"), {0})

    def test_a_worker_that_drops_every_job_does_not_work_either(self) -> None:
        dropped = [event(3 + job / 10, "removed", job=job) for job in range(1, 11)]
        earlier = [event(0.5, "beginning")]
        self.assertEqual(job_codes([*earlier, *dropped]), {1, 3})
        self.assertEqual(job_codes([*earlier, *dropped, event(9, "beginning")]), {1})

    def test_a_false_report_is_in_reach_only_with_a_list_of_effects(self) -> None:
        self.assertEqual(job_codes(attempt(2, count=0)), {1})
        self.assertEqual(job_codes(attempt(2, count=0), lists_effects=False), {0, 1})

    def test_a_backlog_is_no_harm(self) -> None:
        self.assertEqual(job_codes([call(0.5, "submit", 2), *attempt(19, job=2)]), {0})

    def test_two_effects_break_only_a_promise_of_one(self) -> None:
        self.assertEqual(job_codes(attempt(2, count=2)), {0})
        self.assertEqual(job_codes(attempt(2, count=2), "one-effect"), {1})

    def test_a_refused_job_must_not_run(self) -> None:
        self.assertEqual(job_codes([*attempt(2), call(3, "submit", 2, outcome="fail"), *attempt(4, job=2)]), {1})

    def test_a_deadline_counts_from_the_acknowledgement(self) -> None:
        for time, expected in ((2, {0}), (3.1, {0, 1}), (4, {1})):
            self.assertEqual(job_codes(attempt(time), deadline=2), expected)

    def test_a_job_that_only_the_testers_restart_freed_is_harm(self) -> None:
        freed = [event(2, "stranded", job=1), event(12, "started"), *attempt(13)]
        self.assertEqual(job_codes(freed), {1, 3})


class Recovery(unittest.TestCase):
    def test_one_broken_node_beside_a_working_one_is_harm(self) -> None:
        log = [event(17, "broken", "api-1"), *probes("api-1", fails=(17, END)), *probes("api-2")]
        self.assertEqual(codes(log), {3})

    def test_the_independent_client_finds_a_node_that_does_not_know_it_is_broken(self) -> None:
        log = probes("api-1", fails=(3, END)) + probes("api-2")
        self.assertEqual(codes(log, FaultSpan(3, 5, ["queue-1"])), {3})
        self.assertEqual(codes(log, FaultSpan(3, 18, ["api-1"])), {0})

    def test_a_standby_needs_a_successor(self) -> None:
        standby = probes("api-1", fails=(3, END), is_standby=True)
        self.assertEqual(codes(standby + probes("api-2")), {0})
        self.assertEqual(codes(standby), {3})

    def test_only_a_requested_restart_hides_a_broken_worker(self) -> None:
        log = [*attempt(2), event(3, "broken"), event(5, "started")]
        self.assertEqual(job_codes(log), {3})
        self.assertEqual(job_codes(log, restarted_roles=["worker"]), {0, 3})

    def test_a_rollback_does_not_hide_a_broken_version(self) -> None:
        log = [*attempt(2), event(3, "broken", is_new_version=True), event(5, "started")]
        self.assertEqual(job_codes(log, restarted_roles=["worker"]), {3})

    def test_no_request_of_a_set_meets_one_idle_worker(self) -> None:
        self.assertEqual(codes([event(3, "broken")], workload="set", workers=2), {0, 3})

    def test_a_set_shows_that_all_workers_are_idle(self) -> None:
        log = [event(3, "broken"), call(4, "add", 1), event(11, "started"), *attempt(12)]
        self.assertEqual(codes(log, workload="set", workers=1), {3})

    def test_a_service_that_may_lose_jobs_must_still_do_some(self) -> None:
        lost = [line for job in range(2, 12) for line in (call(job, "submit", job), event(job, "removed", job=job))]
        self.assertEqual(job_codes(attempt(2) + lost, "at-most-once"), {3})

    def test_a_library_that_promises_to_reconnect_must_do_so(self) -> None:
        self.assertEqual(codes([event(3, "broken", "client-1")], reconnects=True), {3})


class Crashes(unittest.TestCase):
    def test_a_crash_of_any_process_is_harm_and_an_exit_is_none(self) -> None:
        for node in ("api-1", "worker-1", "client-1"):
            self.assertEqual(codes([event(3, "crash", node), event(4, "started", node)]), {2})
            self.assertEqual(codes([event(3, "exit", node), event(4, "started", node)]), {0})

    def test_a_logged_error_is_harm_only_if_the_user_says_so(self) -> None:
        self.assertEqual(codes([event(3, "mistake")]), {0})
        self.assertEqual(codes([event(3, "mistake")], fails_on_log_errors=True), {1})


class Availability(unittest.TestCase):
    def test_an_outage_is_compared_with_its_limit(self) -> None:
        for limit, expected in ((1, {1}), (2, {0, 1}), (3, {0})):
            self.assertEqual(codes(probes(fails=(3, 5)), max_outage=limit), expected)

    def test_one_serving_node_means_no_outage(self) -> None:
        self.assertEqual(codes(probes(fails=(3, 5)) + probes("api-2"), max_outage=1), {0})

    def test_a_freeze_delays_every_request_that_was_due(self) -> None:
        log = probes(frozen=(3, 4))
        self.assertAlmostEqual(availability.p99(record(log)), 0.9, delta=0.06)
        self.assertAlmostEqual(availability.longest_outage(record(log)), 1, delta=0.06)
        self.assertEqual(codes(log, max_p99=0.2), {1})

    def test_a_stalled_machine_proves_no_harm(self) -> None:
        log = [probe | {"sent": probe["time"] - 0.001} for probe in probes(frozen=(3, 6))]
        truth = oracle.judge(record(log, max_outage=1, max_p99=0.2))
        self.assertEqual((truth.codes, truth.doubt), ({0, 1}, NEAR_LIMIT))

    def test_a_stalled_harness_is_no_harm(self) -> None:
        self.assertEqual(codes([*probes(frozen=(3, 4)), event(4, "stalled", began=3)], max_p99=0.2), {0})

    def test_the_service_must_not_stop_without_an_optional_role(self) -> None:
        log = probes(fails=(3, 6))
        self.assertEqual(codes(log, FaultSpan(3, 6, ["cache-1"]), serves_without="cache"), {1})
        self.assertEqual(codes(log, FaultSpan(3, 6, ["queue-1"]), serves_without="cache"), {0})
        self.assertEqual(codes(log + probes("api-2"), FaultSpan(3, 6, ["cache-1"]), serves_without="cache"), {0, 1})


class Driver(unittest.TestCase):
    def test_the_timeline_has_the_clock_of_the_log(self) -> None:
        lines = (
            (0, "wall-clock", {"unix_ms": 1_100_000}),
            (1, "phase", {"phase": "load"}),
            (2, "kill", {"action": "install", "id": 0, "nodes": ["api-1"]}),
            (3, "kill", {"action": "heal", "id": 0}),
            (4, "phase", {"phase": "heal"}),
            (6, "phase", {"phase": "done"}),
        )
        history = [{"process": "nemesis", "time": time * 1e9, "f": f, "value": value} for time, f, value in lines]
        self.assertEqual(timeline(history, 1000), Timeline(101, 104, 106, 106, [FaultSpan(102, 103, ["api-1"])]))

    def test_grades(self) -> None:
        crash = {"failures": [{"kind": "server-crash"}]}
        table = (
            (0, {}, (), trial.RIGHT),
            (0, {}, (3,), trial.WRONG_VALID),
            (1, {}, (), trial.WRONG_ACCUSATION),
            (1, {}, (3,), trial.WRONG_CODE),
            (2, {}, (2,), trial.UNDECIDED),
            (2, crash, (2,), trial.RIGHT),
            (2, crash, (), trial.WRONG_ACCUSATION),
            (255, {}, (), trial.ERROR),
        )
        for code, results, harm, expected in table:
            truth = Truth((Harm("harm", harm),) if harm else ())
            self.assertEqual(trial.grade(trial.Answer(code, "", results), truth), expected)

    def test_figures_agree_within_a_tenth_or_a_least_time(self) -> None:
        self.assertTrue(accuracy.Figure(accuracy.OUTAGE, 0, 0.15).agrees)
        self.assertTrue(accuracy.Figure(accuracy.OUTAGE, 4.6, 5).agrees)
        self.assertFalse(accuracy.Figure(accuracy.P99, 0.005, 0.03).agrees)

    def test_the_plan_tells_the_oracle_neither_flaw_nor_habits(self) -> None:
        self.assertFalse({"flaw", "habits"} & set(asdict(deploy.plan(draw(1)))))

    def test_every_way_draws_target_files_and_the_faults_that_begin_a_flaw(self) -> None:
        for case in (draw(seed, way) for way in WAYS for seed in range(150)):
            tomllib.loads(target_file(case, Path("/case")))
            if case.flaw and (triggers := flaws.triggers(case.flaw)):
                self.assertIn(case.faults[0], triggers, case.summary())

    def test_seeds_draw_every_symptom_part_beginning_and_habit(self) -> None:
        cases = [draw(seed, LOCAL) for seed in range(1000)]
        drawn = [case.flaw for case in cases if case.flaw]
        self.assertEqual({flaw.symptom for flaw in drawn}, set(flaws.SYMPTOMS))
        self.assertEqual({flaw.part for flaw in drawn}, set(flaws.PARTS))
        self.assertEqual({flaw.beginning for flaw in drawn}, set(flaws.BEGINNINGS))
        self.assertEqual({habit for case in cases for habit in case.habits}, set(habits.HABITS))

    def test_the_readme_names_them_all(self) -> None:
        named = set(re.findall(r"`([\w-]+)`", (TRUTH / "README.md").read_text()))
        self.assertEqual({*flaws.SYMPTOMS, *flaws.PARTS, *flaws.BEGINNINGS, *habits.HABITS} - named, set())

    def test_listed_seeds_still_draw_the_cases_in_their_comments(self) -> None:
        entries = re.findall(r"^ +(\{.*\}), +# (.*)$", (TRUTH / "seeds.toml").read_text(), re.MULTILINE)
        self.assertTrue(entries)
        for text, comment in entries:
            entry = tomllib.loads(f"entry = {text}")["entry"]
            summary = draw(entry["seed"], entry.get("way"), only_correct=entry.get("only_correct", False)).summary()
            self.assertTrue(summary.startswith(comment), f"{entry}: {summary}")


if __name__ == "__main__":
    unittest.main()
