"""The block whose calls Stormglass lets fail, one in each trial."""

from __future__ import annotations

import traceback
import unittest
from collections.abc import Sequence
from typing import final

import pytest

from . import django_connections
from .deployment import END_SECONDS, Deployment
from .link import Json, Request, StormglassError

__tracebackhide__ = True

MAX_ERROR_CHARS = 1000
FULL_FORM = 'each_call(faults="all")'
SPELLING = {"succeeded": "block.succeeded", "resets_only": 'each_call(faults="reset")'}
# A `NameError` is a mistake in an error handler that has never run before.
NEVER_SWALLOWED = (AssertionError, NameError, StormglassError, unittest.SkipTest, pytest.exit.Exception)


@final
class EachCallBlock:
    """For `with` or `async with`. An error that the fault causes ends the block, and the test goes on."""

    def __init__(self, deployment: Deployment, faults: str | Sequence[str] | None = None) -> None:
        self._faults = _listed(faults)
        self._has_ended = False
        #: The exception that has ended the block, if there was one.
        self.error: BaseException | None = None
        self._deployment = deployment
        self._link = deployment.link
        deployment.unused_blocks[self] = "storm.each_call() tried nothing; use `with`"

    @property
    def succeeded(self) -> bool:
        """Whether the block has run to its end. If it has not, its work may be done, half done or not begun."""
        if not self._has_ended:
            raise StormglassError("the block has not ended; read `succeeded` after the `with` statement")
        return self.error is None

    def _request(self) -> Request:
        self._deployment.unused_blocks.pop(self, None)
        return self._link.send("block", faults=self._faults, spelling=SPELLING)

    def _begin(self, result: Json) -> EachCallBlock:
        if self._faults is not None and "faults" not in result:
            raise StormglassError("this version of the program knows only resets; upgrade it to use `faults`")
        self._deployment.block = self
        return self

    def _note_end(self, error: BaseException | None) -> None:
        self._has_ended = True
        self.error = error

    def __enter__(self) -> EachCallBlock:
        django_connections.reveal_transactions()
        return self._begin(self._request().wait())

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        self._note_end(error)
        if self._is_abandoned(error):
            return False
        try:
            struck = self._link.send("leave", error=_describe(error)).wait(END_SECONDS)["struck"]
        except StormglassError:
            # A second error would hide that of the test. The end of the test repeats the refusal.
            if error is None:
                raise
            return False
        if struck:
            django_connections.close_broken()
        return bool(struck) and _may_swallow(error)

    async def __aenter__(self) -> EachCallBlock:
        return self._begin(await self._request().wait_async())

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        self._note_end(error)
        if self._is_abandoned(error):
            return False
        try:
            left = await self._link.send("leave", error=_describe(error)).wait_async(END_SECONDS)
        except StormglassError:
            if error is None:
                raise
            return False
        return bool(left["struck"]) and _may_swallow(error)

    def _is_abandoned(self, error: BaseException | None) -> bool:
        """The task of a trial that hung can end during a later one."""
        return self._deployment.block is not self or isinstance(error, GeneratorExit)


def _listed(faults: object) -> str | None:
    if faults is None or isinstance(faults, str):
        return faults
    if isinstance(faults, (list, tuple)) and all(isinstance(fault, str) for fault in faults):
        return ",".join(faults)
    raise StormglassError(f"`faults` must be a string or a list of strings, as in {FULL_FORM}")


def _describe(error: BaseException | None) -> str | None:
    return ascii(error)[:MAX_ERROR_CHARS] if _may_swallow(error) else None


def _is_of_broken_handler(error: BaseException) -> bool:
    """Drivers raise these types too when they lose a connection, so only the user's own code counts."""
    if not isinstance(error, (AttributeError, TypeError)) or error.__context__ is None:
        return False
    return any("/lib/python" not in frame.filename for frame in traceback.extract_tb(error.__traceback__, -1))


def _may_swallow(error: object) -> bool:
    if not isinstance(error, (Exception, SystemExit)) or isinstance(error, NEVER_SWALLOWED):
        return False
    if _is_of_broken_handler(error):
        return False
    # A task group wraps the assertions of its tasks.
    members = getattr(error, "exceptions", None)
    return not isinstance(members, tuple) or all(map(_may_swallow, members))
