"""Merges pytest's result of a test with that of Stormglass."""

from __future__ import annotations

import traceback
import unittest
import warnings
from collections.abc import Generator
from typing import Any

import pytest

from .deployment import END_SECONDS, Deployment
from .link import Json, StormglassWarning
from .trials import INTERRUPTS, Timeouts, Trial

__tracebackhide__ = True

HEADING = "Stormglass"
SUMMARY = "stormglass_summary"
MAX_MESSAGE_CHARS = 4000
# This guards against a process that never says stop. Stormglass has a lower limit.
MAX_TRIALS = 10_000
SKIPS = (pytest.skip.Exception, unittest.SkipTest)
# These end a test without failing it.
EARLY_EXITS = (*SKIPS, pytest.xfail.Exception)


class RunningTest:
    def __init__(self, item: pytest.Item, deployment: Deployment, *, stops_deployment: bool) -> None:
        self._item = item
        self.deployment = deployment
        self._stops_deployment = stops_deployment
        self._failure: Json | None = None
        #: What to show below the test's own failure.
        self.text = ""
        self.has_finding = False
        self._is_excusable = True
        self._has_failed_trial = False

    def note(self, raised: pytest.ExceptionInfo[BaseException] | None) -> None:
        """Keeps the first failure; subtests can have several."""
        if self._failure or raised is None or isinstance(raised.value, EARLY_EXITS):
            return
        causes = _causes(raised.value)
        aborted = self.deployment.aborted.copy()
        self._failure = {
            "message": raised.exconly(tryshort=True)[:MAX_MESSAGE_CHARS],
            "file": str(self._item.path),
            "line": self._failing_line(raised),
            "during": [fault for fault, error in aborted.items() if id(error) in causes],
        }

    def _failing_line(self, raised: pytest.ExceptionInfo[BaseException]) -> int:
        for frame, line in traceback.walk_tb(raised.tb):
            if frame.f_code.co_filename == str(self._item.path):
                return line
        # A timeout in an event loop has no frame of the test. pytest counts these lines from 0.
        return (self._item.location[1] or 0) + 1

    def repeat(self, call: pytest.CallInfo[None], timeouts: Timeouts) -> None:
        """Runs the other trials of `each_call`, and gives `call` the error that Stormglass selects."""
        if self.deployment.block is None or _has_raised(call, EARLY_EXITS):
            return
        self.deployment.is_repeating = True
        try:
            trials = pytest.CallInfo.from_call(lambda: self._run_trials(call, timeouts), call.when, reraise=INTERRUPTS)
        finally:
            self.deployment.is_repeating = False
        call.stop = trials.stop
        call.duration += trials.duration
        if trials.excinfo is not None:
            self._is_excusable = False
            self.note(trials.excinfo)
            call.excinfo = trials.excinfo

    def _run_trials(self, call: pytest.CallInfo[None], timeouts: Timeouts) -> None:
        trial = Trial(self._item)
        trial.finish_first(call)
        results = []
        for _ in range(MAX_TRIALS):
            timeouts.restart(self._item)
            results.append((trial, self._failure))
            self.deployment.block = None
            order = self.deployment.link.send("trial", failure=self._failure, hung=trial.has_hung).wait(END_SECONDS)
            if not order["again"]:
                shown, self._failure = results[order["failed"] or 0]
                self._has_failed_trial = order["failed"] is not None
                shown.show_output()
                call.excinfo = shown.raised
                return
            self._failure = None
            trial = Trial(self._item, order["limit"])
            trial.run()
        pytest.fail(f"Stormglass has asked for more than {MAX_TRIALS} trials", pytrace=False)

    def end(self, call: pytest.CallInfo[None]) -> None:
        """Fails `call` if Stormglass has found a problem and the test has not failed by itself."""
        # An exception that left a reporting hook, as that of pytest-timeout can, would end the whole session.
        ending = pytest.CallInfo.from_call(lambda: self._ask(call), call.when, reraise=KeyboardInterrupt)
        if ending.excinfo is None:
            return
        self.has_finding = True
        if call.excinfo is None or isinstance(call.excinfo.value, EARLY_EXITS):
            call.excinfo = ending.excinfo
        else:
            self.text = str(ending.excinfo.value)

    def _ask(self, call: pytest.CallInfo[None]) -> None:
        was_excusable = self._is_excusable
        # This stays if Stormglass does not answer.
        self._is_excusable = False
        if _has_raised(call, EARLY_EXITS):
            self.deployment.discard_faults()
        outcome = self.deployment.end(self._failure, stop=self._stops_deployment, is_skipped=_has_raised(call, SKIPS))
        self._is_excusable = was_excusable and (outcome["passed"] or outcome.get("excusable", True))
        for text in outcome.get("warnings", ()):
            self._warn(text)
        if summary := outcome.get("summary"):
            # The report carries its properties from a worker of pytest-xdist to the terminal.
            self._item.user_properties.append((SUMMARY, summary))
        if outcome["report"]:
            self._item.user_properties.append(("stormglass_report", outcome["report"]))
        if not outcome["passed"]:
            pytest.fail(outcome["text"], pytrace=False)
        unused = list(self.deployment.unused_blocks.values())
        if unused and call.excinfo is None:
            self._is_excusable = False
            pytest.fail(unused[0], pytrace=False)
        self.text = outcome["text"]

    def _warn(self, text: str) -> None:
        """Bypasses the filters, because `-W error` would fail tests that are right. The option `strict` does that."""
        line = (self._item.location[1] or 0) + 1
        message = warnings.WarningMessage(StormglassWarning(text), StormglassWarning, str(self._item.path), line)
        details = {"warning_message": message, "when": "runtest", "nodeid": self._item.nodeid, "location": None}
        self._item.ihook.pytest_warning_recorded.call_historic(kwargs=details)

    def amend(self, report: pytest.TestReport, call: pytest.CallInfo[None]) -> None:
        expected = self._item.get_closest_marker("xfail")
        expects_one_error = expected is not None and expected.kwargs.get("raises") is not None
        is_own_error = call.excinfo is not None and not isinstance(call.excinfo.value, pytest.fail.Exception)
        # `xfail(raises=...)` excuses that exception, and not a violation beside it.
        has_other_finding = self.has_finding and not self._has_failed_trial and expects_one_error and is_own_error
        if has_other_finding or not self._is_excusable:
            _withdraw_xfail(report)
        if not self.text:
            return
        # Unlike a section of the report, a section of the traceback also reaches JUnit files.
        if add_section := getattr(report.longrepr, "addsection", None):
            add_section(HEADING, self.text)
        else:
            report.sections.append((HEADING, self.text))


def _has_raised(call: pytest.CallInfo[None], kinds: tuple[type[BaseException], ...]) -> bool:
    return call.excinfo is not None and isinstance(call.excinfo.value, kinds)


def _withdraw_xfail(report: pytest.TestReport) -> None:
    if hasattr(report, "wasxfail"):
        del report.wasxfail
        report.outcome = "failed"


def _causes(error: BaseException) -> set[int]:
    """Returns the identities of this exception and of those that have led to it."""
    seen: set[int] = set()
    waiting: list[object] = [error]
    while waiting:
        cause = waiting.pop()
        if isinstance(cause, BaseException) and id(cause) not in seen:
            seen.add(id(cause))
            waiting += [cause.__cause__, cause.__context__]
            # Python 3.9 has exception groups only from a package.
            members = getattr(cause, "exceptions", None)
            if isinstance(members, tuple):
                waiting += members
    return seen


class Judging:
    """Ends each test before its report is made. In a fixture's teardown, a panic would only be an error."""

    def __init__(self, timeouts: Timeouts) -> None:
        self._timeouts = timeouts
        self.running: RunningTest | None = None
        #: The errors of tests that got no deployment. Such a test has not shown the bug that `xfail` expects.
        self.failed_starts: list[BaseException] = []
        self._ended: RunningTest | None = None
        self._is_in_body = False
        self._summaries: list[str] = []

    def is_repeating(self) -> bool:
        return self.running is not None and self.running.deployment.is_repeating

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_call(self) -> Generator[None, Any, None]:
        self._is_in_body = True
        yield
        self._is_in_body = False

    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        """Runs after the hook that supplies the failures of `unittest`, and before `xfail` is applied."""
        test = self.running
        if test is None:
            return
        test.note(call.excinfo)
        # A report from within the body is that of a subtest.
        goes_on = self._is_in_body or self.is_repeating() or (call.when == "setup" and call.excinfo is None)
        if not goes_on:
            test.repeat(call, self._timeouts)
            self.running = None
            self._ended = test
            test.end(call)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True, specname="pytest_runtest_makereport")
    def pytest_amend_report(self, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
        self._ended = None
        made = yield
        if made.excinfo is not None:
            return
        if call.excinfo is not None and call.excinfo.value in self.failed_starts:
            _withdraw_xfail(made.get_result())
        if self._ended:
            self._ended.amend(made.get_result(), call)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.when == "call" and report.passed:
            self._summaries += [f"{report.nodeid}: {text}" for name, text in report.user_properties if name == SUMMARY]

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        if self._summaries:
            terminalreporter.section(f"{HEADING}: each_call")
        for line in self._summaries:
            terminalreporter.line(line)
