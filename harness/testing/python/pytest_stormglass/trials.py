"""Runs a test again, with fresh fixtures, and without a report that the user sees.

pytest has no public way to do this. All uses of its private names are in this file.
"""

from __future__ import annotations

import contextlib
import copy
import signal
import threading
from collections.abc import Callable, Iterator
from typing import Any, Literal

import pytest

__tracebackhide__ = True

INTERRUPTS = (KeyboardInterrupt, pytest.exit.Exception)
# A test can catch an interruption, or hang again in its `finally`.
MAX_INTERRUPTIONS = 10


class Trial:
    """One run of a test, from the set-up of its function fixtures to their teardown."""

    def __init__(self, item: pytest.Item, limit_seconds: float | None = None) -> None:
        self._item: Any = item
        self._limit_seconds = limit_seconds
        self._output: list[object] = []
        self.raised: pytest.ExceptionInfo[BaseException] | None = None
        self.has_hung = False

    def finish_first(self, call: pytest.CallInfo[None]) -> None:
        """Takes over the run that pytest has begun."""
        self._report(copy.copy(call))
        self._finish()

    def run(self) -> None:
        item = self._item
        # Plugins expect this hook between two set-ups. With the parent as the next item, wider fixtures stay.
        item.ihook.pytest_runtest_teardown(item=item, nextitem=item.parent)
        item._report_sections = []
        item._initrequest()
        if item.cls:
            vars(item).pop("_instance", None)
            item._obj = None
        self._step("setup", lambda: item.ihook.pytest_runtest_setup(item=item))
        if self.raised is None:
            self._step("call", lambda: item.ihook.pytest_runtest_call(item=item))
        self._finish()

    def show_output(self) -> None:
        self._item._report_sections = self._output

    def _finish(self) -> None:
        """Leaves the hook of the teardown for later, because pytest calls it after the last trial."""
        item = self._item
        capture = item.config.pluginmanager.get_plugin("capturemanager")

        def tear_down() -> None:
            with capture.item_capture("teardown", item) if capture else contextlib.nullcontext():
                item.session._setupstate.teardown_exact(item.parent)

        self._step("teardown", tear_down)
        self._output = list(item._report_sections)

    def _step(self, when: Literal["setup", "call", "teardown"], action: Callable[[], None]) -> None:
        def limited() -> None:
            with self._watch():
                action()

        self._report(pytest.CallInfo.from_call(limited, when, reraise=INTERRUPTS))

    def _report(self, call: pytest.CallInfo[None]) -> None:
        # This hook supplies the failures of `unittest`, and fixtures such as `tmp_path` read its result.
        self._item.ihook.pytest_runtest_makereport(item=self._item, call=call)
        self.raised = self.raised or call.excinfo

    @contextlib.contextmanager
    def _watch(self) -> Iterator[None]:
        """Only a signal ends a blocking read. SIGALRM belongs to pytest-timeout."""
        if self._limit_seconds is None or threading.current_thread() is not threading.main_thread():
            yield
            return
        ended = threading.Event()
        test_thread = threading.get_ident()

        def interrupt(number: int, frame: object) -> None:
            if not ended.is_set():
                self.has_hung = True
                pytest.fail(f"the trial did not end within {self._limit_seconds:.0f} s")

        def watch() -> None:
            for _ in range(MAX_INTERRUPTIONS):
                if ended.wait(self._limit_seconds):
                    return
                signal.pthread_kill(test_thread, signal.SIGVTALRM)

        previous = signal.signal(signal.SIGVTALRM, interrupt)
        watcher = threading.Thread(target=watch, name="stormglass-limit", daemon=True)
        watcher.start()
        try:
            yield
        finally:
            ended.set()
            watcher.join()
            signal.signal(signal.SIGVTALRM, previous or signal.SIG_DFL)


class Timeouts:
    """Gives each trial the whole limit of pytest-timeout."""

    def __init__(self) -> None:
        self._item: pytest.Item | None = None
        self._settings: Any = None

    @pytest.hookimpl(optionalhook=True, tryfirst=True)
    def pytest_timeout_set_timer(self, item: pytest.Item, settings: Any) -> None:
        self._item = item
        self._settings = settings

    def restart(self, item: pytest.Item) -> None:
        if item is self._item and not self._settings.func_only:
            item.config.hook.pytest_timeout_cancel_timer(item=item)
            item.config.hook.pytest_timeout_set_timer(item=item, settings=self._settings)
