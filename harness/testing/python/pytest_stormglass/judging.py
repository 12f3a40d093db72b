"""Merges pytest's result of a test with that of Stormglass."""

from __future__ import annotations

import traceback
import unittest
from collections.abc import Generator
from typing import Any

import pytest

from .deployment import Deployment
from .link import Json

__tracebackhide__ = True

HEADING = "Stormglass"
MAX_MESSAGE_CHARS = 4000
# These end a test without failing it.
EARLY_EXITS = (pytest.skip.Exception, pytest.xfail.Exception, unittest.SkipTest)


class RunningTest:
    def __init__(self, item: pytest.Item, deployment: Deployment, *, stops_deployment: bool) -> None:
        self._item = item
        self._deployment = deployment
        self._stops_deployment = stops_deployment
        self._failure: Json | None = None
        #: What to show below the test's own failure.
        self.text = ""
        self.has_finding = False

    def note(self, raised: pytest.ExceptionInfo[BaseException] | None) -> None:
        """Keeps the first failure; subtests can have several."""
        if self._failure or raised is None or isinstance(raised.value, EARLY_EXITS):
            return
        causes = _causes(raised.value)
        aborted = self._deployment.aborted.copy()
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
        if call.excinfo is not None and isinstance(call.excinfo.value, EARLY_EXITS):
            self._deployment.discard_faults()
        outcome = self._deployment.end(self._failure, stop=self._stops_deployment)
        if outcome["report"]:
            self._item.user_properties.append(("stormglass_report", outcome["report"]))
        if not outcome["passed"]:
            pytest.fail(outcome["text"], pytrace=False)
        unused = list(self._deployment.unused_blocks.values())
        if unused and call.excinfo is None:
            pytest.fail(f'storm.fault("{unused[0]}") injected nothing; use `with`, or storm.inject', pytrace=False)
        self.text = outcome["text"]

    def amend(self, report: pytest.TestReport, call: pytest.CallInfo[None]) -> None:
        expected = self._item.get_closest_marker("xfail")
        expects_one_error = expected is not None and expected.kwargs.get("raises") is not None
        is_own_error = call.excinfo is not None and not isinstance(call.excinfo.value, pytest.fail.Exception)
        # `xfail(raises=...)` excuses that exception, and not a panic beside it.
        if self.has_finding and expects_one_error and is_own_error:
            _withdraw_xfail(report)
        if not self.text:
            return
        # Unlike a section of the report, a section of the traceback also reaches JUnit files.
        if add_section := getattr(report.longrepr, "addsection", None):
            add_section(HEADING, self.text)
        else:
            report.sections.append((HEADING, self.text))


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

    def __init__(self) -> None:
        self.running: RunningTest | None = None
        #: The errors of tests that got no deployment. Such a test has not shown the bug that `xfail` expects.
        self.failed_starts: list[BaseException] = []
        self._ended: RunningTest | None = None
        self._is_in_body = False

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
        goes_on = self._is_in_body or (call.when == "setup" and call.excinfo is None)
        if not goes_on:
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
