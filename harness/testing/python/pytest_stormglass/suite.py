"""The deployment of the setting `stormglass`, which all tests of one process use."""

from __future__ import annotations

import os
from typing import Any

import pytest

from .deployment import Deployment
from .environment import export
from .link import StormglassError
from .marker import Marker
from .program import why_unsupported
from .setting import Setting, read_setting
from .storm import Storm

FAILURES = "stormglass_failures"
#: Lets the ordinary tests run with the old values of `env` where no deployment can start.
KEEP_ENV = "STORMGLASS_KEEP_ENV"


class Suite:
    def __init__(self) -> None:
        self.marker: Marker | None = None
        #: Only a setting with variables starts before the tests. Another one starts like a marker.
        self.deployment: Deployment | None = None
        self._is_loaded = False
        self._failures: list[str] = []

    def load(self, config: pytest.Config) -> None:
        options = config.known_args_namespace
        if self._is_loaded or getattr(options, "help", False) or getattr(options, "version", False):
            return
        self._is_loaded = True
        try:
            if setting := read_setting(config):
                self.marker = setting.marker
                if not setting.templates:
                    return
                if not (reason := why_unsupported()):
                    self._start(setting, config)
                elif not os.environ.get(KEEP_ENV):
                    names = ", ".join(setting.templates)
                    raise StormglassError(
                        f"{reason}. Here, tests would use the real servers of {names}; "
                        f"if they may change the data there, set {KEEP_ENV}=1"
                    )
        except StormglassError as error:
            # Without the variables, the tests would write to the developer's own database.
            raise pytest.UsageError(f"the setting `stormglass`: {error}") from None

    def _start(self, setting: Setting, config: pytest.Config) -> None:
        # A worker can outlive a runner that was killed. Its `config` has no `workerinput` yet.
        watch = [os.getppid()] if "PYTEST_XDIST_WORKER" in os.environ else []
        self.deployment = Deployment(setting.marker.arguments, config.rootpath, watch)
        config.add_cleanup(self._stop)
        self.deployment.await_start()
        config.add_cleanup(export(setting.variables(Storm(self.deployment))))

    def _stop(self) -> None:
        try:
            outcome = self.deployment.stop() if self.deployment else None
            if outcome and not outcome["passed"]:
                self._failures.append(outcome["text"])
        except StormglassError as error:
            self._failures.append(str(error))

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        # pytest also reports an error in the collection here, with a subclass.
        if self.deployment and not isinstance(excinfo.value, pytest.Session.Interrupted):
            self.deployment.abandon()

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        self._failures += getattr(node, "workeroutput", {}).get(FAILURES, [])

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Comes after all fixtures, such as the one that drops Django's test database."""
        self._stop()
        getattr(session.config, "workeroutput", {})[FAILURES] = self._failures
        if self._failures and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        for text in self._failures:
            terminalreporter.section("Stormglass: the final check of the deployment has failed", red=True)
            terminalreporter.line(text)


class EarlyStart:
    """Must run after pytest-env has set its variables, and before pytest-django imports the application."""

    def __init__(self, suite: Suite) -> None:
        self._suite = suite

    def pytest_load_initial_conftests(self, early_config: pytest.Config) -> None:
        self._suite.load(early_config)
