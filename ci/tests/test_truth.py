"""Tests the oracle of ci/truth on small logs, the grades, and what seeds draw."""

import re
import sys
import tomllib
import unittest
from pathlib import Path

TRUTH = Path(__file__).resolve().parents[1] / "truth"
sys.path.insert(0, str(TRUTH))

import deploy
import oracle
from case import COMPOSE, LOCAL, WAYS, Case
from draw import HABITS, KINDS, draw
from flaws import FLAWS
from trial import Answer, grade

GROUPS = {flaw.name: flaw.group for flaw in FLAWS}


def event(time, kind, node="worker-1", **fields):
    return {"time": time, "event": kind, "role": node.partition("-")[0], "node": node, **fields}


def request(time, job, outcome="ok", seconds=0.01, server="api-1"):
    answered = event(time + seconds, "answered", "client-1", job=job, began=time, outcome=outcome, server=server)
    return [event(time, "asked", "client-1", job=job), answered]


def attempt(time, job, count=1, outcome="done", node="worker-1"):
    return [
        event(time, "beginning", node, job=job),
        event(time + 0.01, "began", node, job=job),
        event(time + 0.02, "applying", node, job=job),
        event(time + 0.03, "effects", node, job=job, count=count),
        event(time + 0.04, "ending", node, job=job, outcome=outcome),
        event(time + 0.05, "ended", node, job=job, outcome=outcome),
    ]


def codes(*events, **settings):
    """Judges the events in a run of 20 s. Job 1 is acknowledged at 1 s, and `worker-1` finishes job 100 at 0 s."""
    defaults = {"workload": "jobs", "promise": "at-least-once", "workers": 2, "lists_effects": True}
    plan = deploy.plan(Case(0, LOCAL, **defaults | settings))
    frame = [*request(0, 100), *attempt(0, 100), *request(1, 1), *request(20, 101)]
    return set(oracle.judge([plan, *frame, *events]).codes)


class Jobs(unittest.TestCase):
    removed = event(3, "removed", job=1)

    def test_a_flaw_that_harms_nothing_leaves_the_run_valid(self):
        self.assertEqual(codes(event(2, "flaw", name="drops-jobs"), *attempt(2, 1), self.removed), {0})

    def test_a_job_that_is_still_queued_is_not_lost(self):
        self.assertEqual(codes(event(1, "accepted", "api-1", job=1)), {0})

    def test_a_job_that_is_removed_without_an_effect_is_lost(self):
        self.assertEqual(codes(self.removed), {1})
        self.assertEqual(codes(*attempt(2, 1, count=0), self.removed), {1})
        self.assertEqual(codes(self.removed, promise="at-most-once"), {0})

    def test_only_an_acknowledged_job_can_be_lost(self):
        self.assertEqual(codes(*request(2, 2, "info"), event(3, "removed", job=2)), {0})

    def test_an_effect_whose_reply_was_lost_leaves_doubt(self):
        self.assertEqual(codes(self.removed, event(4, "applying", job=1)), {0, 1})

    def test_a_repetition_is_judged_by_the_promise(self):
        skipped = [*attempt(2, 1), *attempt(3, 1, outcome="skipped")]
        self.assertEqual(codes(*attempt(2, 1, count=2)), {0})
        self.assertEqual(codes(*attempt(2, 1, count=2), promise="one-effect"), {1})
        self.assertEqual(codes(*skipped, promise="one-effect"), {0})
        self.assertEqual(codes(*skipped, promise="at-most-once"), {1})

    def test_a_skipped_attempt_is_no_overlap(self):
        both = [*attempt(2, 1), *attempt(2.01, 1, outcome="skipped", node="worker-2")]
        self.assertEqual(codes(*both, promise="one-effect", is_exclusive=True), {0})

    def test_a_job_that_was_refused_or_never_submitted_must_not_run(self):
        self.assertEqual(codes(*attempt(3, 2)), {1})
        self.assertEqual(codes(*request(2, 2, "fail"), *attempt(3, 2)), {1})
        self.assertEqual(codes(*request(2, 2, "info"), *attempt(3, 2)), {0})

    def test_a_skip_alone_may_be_unknown_without_a_list_of_effects(self):
        self.assertEqual(codes(*attempt(2, 1, outcome="skipped"), lists_effects=False), {0, 2})
        self.assertEqual(codes(*attempt(2, 1, outcome="skipped")), {0})

    def test_a_deadline_allows_both_answers_near_its_end(self):
        self.assertEqual([codes(*attempt(time, 1), deadline=3) for time in (2, 4, 6)], [{0}, {0, 1}, {1}])


class Recovery(unittest.TestCase):
    stuck = event(5, "stuck", cause="fault")
    restart = event(9, "started")

    def test_one_stuck_worker_has_not_recovered(self):
        self.assertEqual(codes(self.stuck), {3})

    def test_a_later_fault_excuses_it_only_if_there_was_no_time_to_judge(self):
        self.assertEqual(codes(self.stuck, self.restart), {3})
        self.assertEqual(codes(self.stuck, self.restart, faults_overlap=True), {0, 3})

    def test_a_rollback_never_excuses_a_version_that_does_no_work(self):
        self.assertEqual(codes(event(5, "stuck", cause="upgrade"), self.restart, faults_overlap=True), {3})

    def test_a_worker_that_never_took_a_job_may_go_unnoticed(self):
        self.assertEqual(codes(event(5, "stuck", "worker-2", cause="fault")), {0, 3})

    def test_clients_of_a_set_notice_only_that_all_workers_are_stuck(self):
        self.assertEqual(codes(self.stuck, workload="set"), {0, 3})
        self.assertEqual(codes(self.stuck, event(6, "stuck", "worker-2", cause="fault"), workload="set"), {3})

    def test_a_job_in_a_stuck_worker_is_missing_also_beside_a_live_one(self):
        accepted = event(1, "accepted", "api-1", job=1)
        self.assertEqual(codes(accepted, event(5, "stuck", cause="itself", job=1), workload="set"), {1, 3})

    def test_a_stuck_library_object_has_not_recovered(self):
        self.assertEqual(codes(event(5, "stuck", "client-2", cause="fault")), {3})

    def test_the_teardown_causes_no_defect(self):
        self.assertEqual(codes(event(21, "stuck", cause="fault"), event(21, "crash", is_logged=True)), {0})

    def test_a_restart_excuses_an_exit_but_no_crash(self):
        crash = event(5, "crash", is_logged=True)
        self.assertEqual(codes(event(5, "exit", cause="recycling"), self.restart), {0})
        self.assertEqual(codes(crash, self.restart), {2})
        self.assertEqual(codes(crash, self.restart, fails_on_log_errors=True), {1})


class Limits(unittest.TestCase):
    def test_an_outage_lasts_from_one_success_to_the_next(self):
        def outage(seconds):
            failures = [it for tenth in range(10 * seconds) for it in request(1.1 + tenth / 10, 2, "fail")]
            return codes(*failures, *request(1.2 + seconds, 3), max_outage=3)

        self.assertEqual([outage(1), outage(3), outage(5)], [{0}, {0, 1}, {1}])

    def test_an_outage_is_in_doubt_if_the_server_that_works_is_not_asked(self):
        failures = [it for tenth in range(50) for it in request(1.1 + tenth / 10, 2, "fail", server="api-2")]
        self.assertEqual(codes(*failures, *request(6.2, 3), max_outage=3), {0, 1})

    def test_a_time_without_requests_is_no_outage(self):
        self.assertEqual(codes(max_outage=3), {0})

    def test_a_percentile_needs_several_slow_requests(self):
        slow = [it for job in range(2, 12) for it in request(job, job, seconds=0.4)]
        self.assertEqual(codes(*slow, max_p99=0.2), {1})
        self.assertEqual(codes(*slow[:2], max_p99=0.2), {0, 1})
        self.assertEqual(codes(*slow, max_p99=1), {0})

    def test_an_optional_role_must_not_cause_refusals(self):
        refusals = [event(time, "refused", "api-1", without="cache") for time in (5, 6, 7)]
        self.assertEqual(codes(*refusals, serves_without="cache"), {1})
        self.assertEqual(codes(*refusals), {0})


class Grades(unittest.TestCase):
    def test_each_answer_gets_its_grade(self):
        for code, failure, right, has_crash, expected in (
            (0, "", {0}, False, "right"),
            (0, "", {3}, False, "wrong valid"),
            (0, "", {2}, True, "wrong valid"),
            (1, "anomaly", {0}, False, "wrong accusation"),
            (1, "anomaly", {3}, False, "wrong accusation"),
            (2, "server-crash", {0}, False, "wrong accusation"),
            (2, "server-crash", {2}, True, "right"),
            (2, "not-judged", {2}, True, "unknown"),
            (2, "", {0}, False, "unknown"),
            (255, "harness-failure", {0}, False, "error"),
        ):
            truth = oracle.Truth(frozenset(right), "", has_crash)
            self.assertEqual(grade(Answer(code, "", frozenset({failure})), truth), expected, (code, failure, right))


class Draws(unittest.TestCase):
    cases = tuple(draw(seed) for seed in range(2000))

    def test_a_seed_always_draws_the_same_case(self):
        for case in self.cases[:100]:
            self.assertEqual(draw(case.seed, case.way), case)

    def test_the_shares_are_as_described(self):
        self.assertAlmostEqual(sum(case.flaw is None for case in self.cases) / 2000, 0.45, delta=0.04)
        self.assertEqual(sum(case.way != LOCAL for case in self.cases), 400)
        self.assertFalse(any(draw(seed, only_correct=True).flaw for seed in range(100)))

    def test_every_flaw_habit_and_fault_is_drawn(self):
        self.assertEqual({case.flaw for case in self.cases}, {None, *GROUPS})
        self.assertEqual({habit for case in self.cases for habit in case.habits}, set(HABITS))
        for way in WAYS:
            kinds = {fault.kind for seed in range(300) for fault in draw(seed, way).faults}
            self.assertEqual(kinds, set(KINDS[way]), way)

    def test_the_service_has_exactly_the_listed_flaws(self):
        source = "".join(file.read_text() for file in (TRUTH / "service").glob("*.py"))
        self.assertEqual(set(re.findall(r'(?:fires|hits|has_flaw)\("([\w-]+)"', source)), set(GROUPS))

    def test_the_readme_names_every_flaw_and_habit(self):
        readme = (TRUTH / "README.md").read_text()
        self.assertEqual([name for name in (*GROUPS, *HABITS) if f"`{name}`" not in readme], [])

    def test_a_case_fits_its_way_and_its_limits(self):
        for case in self.cases:
            self.assertTrue(case.way == LOCAL or case.workload == "set", case)
            self.assertGreater(case.recovery_limit, 2 * (case.start_seconds + case.back_off_seconds), case)
            self.assertTrue(case.reconnects or GROUPS.get(case.flaw) != "client", case)

    def test_the_oracle_is_not_given_the_flaw(self):
        self.assertNotIn("flaw", deploy.plan(self.cases[0]))

    def test_the_fixed_seeds_are_varied(self):
        fixed = [draw(seed) for seed in tomllib.loads((TRUTH / "seeds.toml").read_text())["fixed"]]
        self.assertEqual(len(fixed), 20)
        self.assertEqual({GROUPS.get(case.flaw) for case in fixed}, {None, *GROUPS.values()})
        self.assertEqual({habit for case in fixed for habit in case.habits}, set(HABITS))
        self.assertEqual([case.way for case in fixed if case.way != LOCAL], [COMPOSE, COMPOSE])


if __name__ == "__main__":
    unittest.main()
