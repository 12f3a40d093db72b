"""Repeats a check until it holds."""

from __future__ import annotations

import asyncio
import inspect
import threading
import time
from collections.abc import Awaitable, Callable
from concurrent import futures
from typing import Any, TypeVar, Union, overload

__tracebackhide__ = True

T = TypeVar("T")
# Python 3.9 cannot evaluate `|` on types.
Errors = Union[type[Exception], tuple[type[Exception], ...]]  # noqa: UP007

POLL_SECONDS = 0.05
# An attempt that begins near the deadline still gets the time to say what is wrong.
MIN_ATTEMPT_SECONDS = 1


def _now() -> float:
    """freezegun stops `time.monotonic`, but not this clock."""
    return time.clock_gettime(time.CLOCK_MONOTONIC)


async def _wait(seconds: float, *tasks: asyncio.Future[Any]) -> None:
    """Returns early if a task ends. freezegun also stops the timers of the event loop, so a thread keeps the time."""
    elapsed: futures.Future[None] = futures.Future()
    elapsed.set_running_or_notify_cancel()
    alarm = asyncio.wrap_future(elapsed)
    timer = threading.Timer(min(seconds, threading.TIMEOUT_MAX), elapsed.set_result, [None])
    timer.daemon = True
    timer.start()
    try:
        await asyncio.wait([alarm, *tasks], return_when=asyncio.FIRST_COMPLETED)
    finally:
        timer.cancel()
        alarm.cancel()


class _Attempts:
    def __init__(self, within: float, ignoring: Errors) -> None:
        if not isinstance(within, (int, float)) or not within >= 0:
            raise ValueError(f"`within` is {within!r}; expected a number of seconds")
        self._within = within
        self._deadline = _now() + within
        self._ignoring = ignoring

    def seconds_left(self) -> float:
        return self._deadline - _now()

    def failure(self, last: str) -> AssertionError:
        return AssertionError(f"the check did not return a true value within {self._within:g} s; {last}")

    def tolerate_value(self, value: object) -> None:
        if self.seconds_left() <= 0:
            raise self.failure(f"it last returned {value!r}")

    def tolerate_error(self, error: Exception) -> None:
        if not isinstance(error, (AssertionError, self._ignoring)):
            raise error
        if self.seconds_left() <= 0:
            raise self.failure(f"it last raised {error!r}") from error


def eventually(check: Callable[[], T | None], *, within: float = 30, ignoring: Errors = ()) -> T:
    """Calls `check` until it returns a true value, and returns that. Fails after `within` seconds.

    An `AssertionError` and the exceptions in `ignoring` count as a false value.
    """
    attempts = _Attempts(within, ignoring)
    while True:
        try:
            value = check()
        except Exception as error:  # noqa: BLE001
            attempts.tolerate_error(error)
        else:
            # A coroutine is true, so the test would pass without running the check.
            if inspect.isawaitable(value):
                if inspect.iscoroutine(value):
                    value.close()
                raise TypeError("the check is async; use `await storm.aio.eventually(...)`")
            if value:
                return value
            attempts.tolerate_value(value)
        time.sleep(POLL_SECONDS)


@overload
async def eventually_async(
    check: Callable[[], Awaitable[T | None]], *, within: float = 30, ignoring: Errors = ()
) -> T: ...
@overload
async def eventually_async(check: Callable[[], T | None], *, within: float = 30, ignoring: Errors = ()) -> T: ...
async def eventually_async(check: Callable[[], object], *, within: float = 30, ignoring: Errors = ()) -> object:
    """Like `Storm.eventually`. The check may be async, and is cancelled if it hangs past the deadline."""

    async def call() -> object:
        value = check()
        return await value if inspect.isawaitable(value) else value

    attempts = _Attempts(within, ignoring)
    while True:
        attempt = asyncio.create_task(call())
        try:
            await _wait(max(attempts.seconds_left(), MIN_ATTEMPT_SECONDS), attempt)
        finally:
            attempt.cancel()
        if not attempt.done():
            raise attempts.failure("its last call did not return")
        try:
            value = attempt.result()
        except Exception as error:  # noqa: BLE001
            attempts.tolerate_error(error)
        else:
            if value:
                return value
            attempts.tolerate_value(value)
        await _wait(POLL_SECONDS)
