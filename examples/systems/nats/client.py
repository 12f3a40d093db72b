import asyncio
import sys

import nats
import stormglass
from nats.js import errors


class Bucket(stormglass.Client):
    reconnects = False
    definite_errors = (errors.NoStreamResponseError,)

    async def connect(self) -> None:
        self.server = await nats.connect(self.address, allow_reconnect=False)
        self.js = self.server.jetstream(timeout=self.timeout)
        self.kv = await self.js.key_value("storm")

    async def read(self, key: str) -> int | None:
        try:
            self.entry = await self.kv.get(key)
        except errors.KeyNotFoundError:
            return None
        return int(self.entry.value)

    async def write(self, key: str, value: int) -> None:
        await self.kv.put(key, b"%d" % value)

    async def cas(self, key: str, old: int, new: int) -> bool:
        with stormglass.no_effect():
            value = await self.read(key)
        try:
            return value == old and await self.kv.update(key, b"%d" % new, self.entry.revision) > 0
        except errors.KeyWrongLastSequenceError:
            return False

    async def add(self, element: int) -> None:
        await self.write(f"set.{element}", element)

    async def read_all(self) -> list[int]:
        info = await self.js.stream_info("KV_storm", "$KV.storm.set.*")
        keys = info.state.subjects or {}
        # Without a leader, any replica answers. One answer has at most 100,000 keys.
        if not info.cluster.leader or len(keys) >= 100_000:
            raise stormglass.Fail("incomplete list")
        return [int(key.split(".")[-1]) for key in keys]


async def create(reads: str) -> None:
    server = await nats.connect("n1")
    await server.jetstream(timeout=1).create_key_value(bucket="storm", replicas=3, direct=reads == "direct")


if sys.argv[1:]:
    asyncio.run(create(sys.argv[1]))
else:
    stormglass.serve(Bucket)
