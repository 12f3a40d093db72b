"""What a test calls."""

from __future__ import annotations

from collections.abc import Sequence

from . import faults, waiting
from .answers import Endpoint, Verdict, read_endpoint, read_verdict
from .deployment import Deployment
from .each_call import EachCallBlock

__tracebackhide__ = True


class Storm:
    """A running system. Any thread may call it, and a call that fails raises `StormglassError`."""

    def __init__(self, deployment: Deployment) -> None:
        self._deployment = deployment
        self._link = deployment.link
        self.nodes: list[str] = list(deployment.nodes)
        #: The same calls as coroutines.
        self.aio = AsyncStorm(deployment)

    def __repr__(self) -> str:
        return f"Storm(nodes={self.nodes})"

    def endpoint(self, name: str | None = None) -> Endpoint:
        """`name` is a role, a service, a node or `primary`. Add `:PORT` for another port than its usual one."""
        return read_endpoint(self._link.send("address", name=name).wait())

    def address(self, name: str | None = None) -> str:
        """Returns the endpoint as `127.0.0.1:PORT`."""
        return self.endpoint(name).address

    def url(self, name: str | None = None) -> str:
        """Returns the endpoint's URL, with the login if the target has one."""
        return self.endpoint(name).url

    def each_call(self, faults: str | Sequence[str] | None = None) -> EachCallBlock:
        """Returns a block. The test runs without a fault, and then once for each way in which a call in it can fail.

        `faults` is `"all"`, or lists some of `reset`, `error`, `cut`, `reconnect`, `outage` and `late`. The last two
        end with the block, or after a bound such as `all=2s`. Without `faults`, each call gets resets, and the other
        faults follow if no reset has ended the block with an error.
        """
        return EachCallBlock(self._deployment, faults)

    def fault(self, text: str, when: str | None = None) -> faults.FaultBlock:
        """Returns a block for `with` or `async with`, which injects the fault and heals it at its end."""
        return faults.FaultBlock(self._deployment, text, when)

    def inject(self, text: str, when: str | None = None) -> faults.Fault:
        """Injects a fault such as `kill@db`: now, or at a point such as `after:call(COMMIT)`."""
        return faults.inject(self._deployment, text, when)

    def heal(self) -> None:
        """Heals all faults. A fault with a length first lasts that long."""
        self._link.send("heal").wait()

    def recover(self) -> None:
        """Heals all faults, and waits until every server is ready and a failover has ended."""
        self._link.send("recover").wait()

    def verdict(self) -> Verdict:
        """Stops the servers and checks the workload. The test must then assert on the result itself."""
        return read_verdict(self._link.send("verdict").wait())

    eventually = staticmethod(waiting.eventually)


class AsyncStorm:
    """The calls of `Storm` for asyncio. They do not block the event loop, and work on any loop."""

    def __init__(self, deployment: Deployment) -> None:
        self._deployment = deployment
        self._link = deployment.link
        # `staticmethod` would hide the overloads from type checkers.
        self.eventually = waiting.eventually_async

    async def endpoint(self, name: str | None = None) -> Endpoint:
        return read_endpoint(await self._link.send("address", name=name).wait_async())

    async def address(self, name: str | None = None) -> str:
        return (await self.endpoint(name)).address

    async def url(self, name: str | None = None) -> str:
        return (await self.endpoint(name)).url

    async def inject(self, text: str, when: str | None = None) -> faults.AsyncFault:
        return await faults.inject_async(self._deployment, text, when)

    async def heal(self) -> None:
        await self._link.send("heal").wait_async()

    async def recover(self) -> None:
        await self._link.send("recover").wait_async()

    async def verdict(self) -> Verdict:
        return read_verdict(await self._link.send("verdict").wait_async())
