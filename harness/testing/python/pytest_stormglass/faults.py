"""A fault as a handle and as a block."""

from __future__ import annotations

import contextlib
from concurrent.futures import Future
from typing import Any

from .deployment import ABORT_SECONDS, Deployment
from .link import Json, Request, StormglassError

__tracebackhide__ = True


class _Injected:
    def __init__(self, deployment: Deployment, result: Json) -> None:
        self._deployment = deployment
        self._number: int = result["fault"]
        #: The affected nodes. For a fault that is verified at healing, it is empty until then.
        self.nodes: list[str] = result["nodes"]
        #: What shows that the fault took effect. For a fault that is verified at healing, it is `None` until then.
        self.evidence: Any = result["evidence"]

    def _heal(self) -> Request:
        return self._deployment.link.send("heal", fault=self._number)

    def _update(self, healed: Json) -> None:
        self.nodes = healed.get("nodes") or self.nodes
        self.evidence = healed.get("evidence") or self.evidence

    def _abort(self, error: BaseException) -> Request:
        self._deployment.aborted[self._number] = error
        return self._deployment.link.send("heal", fault=self._number, aborted=True)


class Fault(_Injected):
    """A fault that is in force. The end of the test heals it at the latest."""

    def heal(self) -> None:
        """Returns once the effect is gone. A fault with a length first lasts that long."""
        self._update(self._heal().wait())


class AsyncFault(_Injected):
    """Like `Fault`, for asyncio."""

    async def heal(self) -> None:
        self._update(await self._heal().wait_async())


def inject(deployment: Deployment, text: str, when: str | None) -> Fault:
    deployment.is_disturbed = True
    request = deployment.link.send("inject", fault=text, when=when)
    try:
        return Fault(deployment, request.wait())
    except BaseException:
        _heal_on_answer(deployment, request)
        raise


async def inject_async(deployment: Deployment, text: str, when: str | None) -> AsyncFault:
    deployment.is_disturbed = True
    request = deployment.link.send("inject", fault=text, when=when)
    try:
        return AsyncFault(deployment, await request.wait_async())
    except BaseException:
        _heal_on_answer(deployment, request)
        raise


def _heal_on_answer(deployment: Deployment, injection: Request) -> None:
    """A caller that was cancelled gets no handle, so it cannot heal the fault itself."""

    def heal(answer: Future[Json]) -> None:
        if result := answer.result().get("result"):
            deployment.link.send("heal", fault=result["fault"], aborted=True)

    injection.answer.add_done_callback(heal)


class FaultBlock:
    """Keeps a fault in force during a `with` or `async with` block."""

    def __init__(self, deployment: Deployment, text: str, when: str | None) -> None:
        self._deployment = deployment
        self._text = text
        self._when = when
        self._entered: list[_Injected] = []
        deployment.unused_blocks[self] = f'storm.fault("{text}") injected nothing; use `with`, or storm.inject'

    def __enter__(self) -> Fault:
        self._deployment.unused_blocks.pop(self, None)
        fault = inject(self._deployment, self._text, self._when)
        self._entered.append(fault)
        return fault

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        fault = self._entered.pop()
        if error is None:
            fault._update(fault._heal().wait())
            return
        # A second error would hide that of the test.
        with contextlib.suppress(StormglassError):
            fault._update(fault._abort(error).wait(ABORT_SECONDS))

    async def __aenter__(self) -> AsyncFault:
        self._deployment.unused_blocks.pop(self, None)
        fault = await inject_async(self._deployment, self._text, self._when)
        self._entered.append(fault)
        return fault

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        fault = self._entered.pop()
        if error is None:
            fault._update(await fault._heal().wait_async())
            return
        healing = fault._abort(error)
        # A coroutine that is being closed must not wait.
        if not isinstance(error, GeneratorExit):
            with contextlib.suppress(StormglassError):
                fault._update(await healing.wait_async(ABORT_SECONDS))
