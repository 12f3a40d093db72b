"""The fixtures, and the sharing of deployments."""

from __future__ import annotations

import os
from collections.abc import Callable, Generator, Iterator
from typing import Any, TypeVar, cast

import pytest

from . import django_connections
from .deployment import Deployment
from .judging import Judging, RunningTest
from .link import StormglassError
from .marker import KEYWORDS, SCOPES, STRICT, Marker, read_marker, resolve_fixtures
from .program import is_in_ci, why_unsupported
from .storm import Storm
from .suite import EarlyStart, Suite
from .trials import Timeouts

__tracebackhide__ = True

T = TypeVar("T")

SHARED_FIXTURES = ("class_storm", "module_storm", "session_storm")


class Deployments:
    """Those of this process. Each worker of pytest-xdist has its own."""

    #: pytest does not tell a fixture of a wider scope which test it is set up for.
    current_test: pytest.Item

    def __init__(self, suite: Suite) -> None:
        self._suite = suite
        self._running: dict[tuple[object, Marker], Deployment] = {}
        #: The deployment of the setting, once a test or a fixture has asked for it.
        self._default: Deployment | None = None

    def get(self, test: pytest.Item, marker: Marker, request: pytest.FixtureRequest) -> Deployment:
        if reason := why_unsupported():
            if not is_in_ci():
                # A fixture has asked with `getfixturevalue`, as those of pytest-django do.
                pytest.skip(reason)
            raise StormglassError(f"{reason} (not skipped, because CI is set)")
        if marker != self._suite.marker:
            return self._start(test, resolve_fixtures(marker, request))
        self._default = self._suite.deployment or self._start(test, resolve_fixtures(marker, request))
        return self._default

    def _start(self, test: pytest.Item, marker: Marker) -> Deployment:
        owner = _owner(test, marker.scope)
        key = (owner, marker)
        if key not in self._running:
            # A worker can outlive a runner that was killed.
            watch = [os.getppid()] if hasattr(test.config, "workerinput") else []
            self._running[key] = Deployment(marker.arguments, test.config.rootpath, watch)
            # Finalizers run in reverse order, so the fixtures that use the deployment end before it.
            owner.addfinalizer(lambda: self._release(key))
        self._running[key].await_start()
        return self._running[key]

    def _release(self, key: tuple[object, Marker]) -> None:
        if not self._running[key].is_repeating:
            _stop(self._running.pop(key))

    @pytest.hookimpl(trylast=True, specname="pytest_runtest_teardown")
    def pytest_release_after_trials(self, item: pytest.Item) -> None:
        """The deployment of a test with `each_call` has outlived its finalizer."""
        for owner, marker in list(self._running):
            if owner is item:
                self._release((owner, marker))

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> Generator[None, Any, None]:
        self.current_test = item
        reason = why_unsupported() if _is_fault_test(item) else None
        if reason and not is_in_ci():
            # Unlike a skip in a fixture, the marker keeps the user's wider fixtures from starting.
            item.add_marker(pytest.mark.skip(reason=reason))
        yield

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_teardown(self) -> Generator[None, Any, None]:
        self._settle()
        yield
        # A fixture can inject a fault in its teardown.
        self._settle()

    def _settle(self) -> None:
        if self._default and self._default.is_disturbed and not self._default.is_repeating:
            self._default.settle()
            django_connections.close_broken()

    def pytest_keyboard_interrupt(self) -> None:
        for deployment in self._running.values():
            deployment.abandon()

    def pytest_unconfigure(self) -> None:
        # Ctrl-C during a teardown skips finalizers, and a caller of `pytest.main` lives on.
        for deployment in self._running.values():
            deployment.link.close()


def _plugin(request: pytest.FixtureRequest | pytest.Item, kind: type[T]) -> T:
    """pytest 6 has no `Config.stash`, and installing the wheel must not break the other tests of its users."""
    return cast(T, request.config.pluginmanager.get_plugin(f"stormglass-{kind.__name__}"))


def _owner(test: pytest.Item, scope: str) -> pytest.Item | pytest.Collector:
    parents = {
        "class": test.getparent(pytest.Class),
        "module": test.getparent(pytest.Module),
        "session": test.session,
    }
    return parents.get(scope) or test


def _stop(deployment: Deployment) -> None:
    outcome = deployment.stop()
    if outcome and not outcome["passed"]:
        pytest.fail(f"the final check of the deployment has failed\n{outcome['text']}", pytrace=False)


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    parser.addini(
        "stormglass",
        "The deployment of all tests without a marker, in lines such as `target = postgres` and "
        "`env.DATABASE_URL = {{ url }}`",
        type="linelist",
    )
    parser.addini(
        STRICT,
        "`true` lets warnings about faults fail their tests; `false` passes a test whose fault nothing could notice",
        type="bool",
        default=None,
    )
    suite = Suite()
    for plugin in (suite, EarlyStart(suite)):
        pluginmanager.register(plugin, f"stormglass-{type(plugin).__name__}")


def pytest_plugin_registered(plugin: object, manager: pytest.PytestPluginManager) -> None:
    """The latest plugin runs first, but after those with `tryfirst`. That is the place of `EarlyStart`."""
    name = "stormglass-EarlyStart"
    start = manager.get_plugin(name)
    if start and plugin is not start and hasattr(plugin, "pytest_load_initial_conftests"):
        manager.unregister(start)
        manager.register(start, name)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        f"stormglass({', '.join(KEYWORDS)}): start a built-in target, a target file or a Compose project for the "
        "fixture `storm`. With the scope class, module or session, tests with equal markers share it.",
    )
    suite = cast(Suite, config.pluginmanager.get_plugin("stormglass-Suite"))
    # If a conftest.py has loaded this plugin, it has missed the early start.
    suite.load(config)
    timeouts = Timeouts()
    for plugin in (Deployments(suite), Judging(timeouts), timeouts):
        config.pluginmanager.register(plugin, f"stormglass-{type(plugin).__name__}")


def _is_fault_test(test: pytest.Item) -> bool:
    is_marked = test.get_closest_marker("stormglass") is not None
    fixtures = ("storm", *SHARED_FIXTURES) if _plugin(test, Suite).marker else SHARED_FIXTURES
    return is_marked or any(name in getattr(test, "fixturenames", ()) for name in fixtures)


def _begin(request: pytest.FixtureRequest) -> Storm:
    test = request.node
    marker = read_marker(test, _plugin(request, Suite).marker)
    deployment = _plugin(request, Deployments).get(test, marker, request)
    for name in SHARED_FIXTURES:
        if name in request.fixturenames and request.getfixturevalue(name)._deployment is not deployment:
            raise StormglassError(
                f"`{name}` has the deployment of an earlier test with another marker; "
                "give both tests the same marker, or use a fixture of a narrower scope"
            )
    if marker == _plugin(request, Suite).marker:
        django_connections.protect_test_case(request.instance, deployment)
    if _plugin(request, Judging).is_repeating():
        if not deployment.is_repeating:
            raise StormglassError("the target's address has changed between two trials; give its fixture a wider scope")
        return Storm(deployment)
    deployment.begin(test.nodeid)
    # Only the stop checks a workload. Without one, the servers stay for the teardown of the user's fixtures.
    stops = marker.has_workload and _owner(test, marker.scope) is test
    _plugin(request, Judging).running = RunningTest(test, deployment, stops_deployment=stops)
    return Storm(deployment)


def _share(request: pytest.FixtureRequest) -> Storm:
    deployments = _plugin(request, Deployments)
    test = deployments.current_test
    marker = read_marker(test, _plugin(request, Suite).marker)
    if SCOPES.index(marker.scope) < SCOPES.index(request.scope):
        raise StormglassError(
            f'`{request.fixturename}` would outlive the deployment of {test.name}; set scope="{request.scope}" '
            "in its marker"
        )
    return Storm(deployments.get(test, marker, request))


def _plainly(make: Callable[[pytest.FixtureRequest], Storm], request: pytest.FixtureRequest) -> Storm:
    """No line of the user's is on the stack during set-up, so a traceback would show only pytest."""
    try:
        return make(request)
    except StormglassError as error:
        failure = pytest.fail.Exception(str(error), pytrace=False)
    _plugin(request, Judging).failed_starts.append(failure)
    raise failure


@pytest.fixture(autouse=True)
def _stormglass(request: pytest.FixtureRequest) -> Iterator[Storm | None]:
    """Also judges a test that reaches the servers only through a fixture of a wider scope."""
    yield _plainly(_begin, request) if _is_fault_test(request.node) else None
    # With --setup-only, no report has ended the test.
    judging = _plugin(request, Judging)
    if not judging.is_repeating():
        judging.running = None


@pytest.fixture
def storm(request: pytest.FixtureRequest, _stormglass: Storm | None) -> Storm:
    """The system that the marker or the setting `stormglass` names, ready and without faults."""
    return _stormglass or _plainly(_begin, request)


@pytest.fixture(scope="class")
def class_storm(request: pytest.FixtureRequest) -> Storm:
    """The shared deployment, for fixtures with the scope `class`."""
    return _plainly(_share, request)


@pytest.fixture(scope="module")
def module_storm(request: pytest.FixtureRequest) -> Storm:
    """The shared deployment, for fixtures with the scope `module`."""
    return _plainly(_share, request)


@pytest.fixture(scope="session")
def session_storm(request: pytest.FixtureRequest) -> Storm:
    """The shared deployment, for fixtures with the scope `session`."""
    return _plainly(_share, request)
