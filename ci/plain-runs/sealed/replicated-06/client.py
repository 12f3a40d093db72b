"""Keeps a set in a JetStream stream with three replicas. With a host as its argument, it creates the stream."""

import asyncio
import sys

import nats
import stormglass


class Members(stormglass.Client):
    reconnects = True

    async def connect(self) -> None:
        servers = [f"nats://{node['address']}" for node in self.nodes]
        self.connection = await nats.connect(servers, max_reconnect_attempts=3, reconnect_time_wait=0.25)
        self.stream = self.connection.jetstream(timeout=self.timeout)

    async def add(self, element: int) -> None:
        await self.stream.publish(f"members.{element}", b"")

    async def read_all(self) -> list[int]:
        # Only a current leader acknowledges a message, and the list must include that message.
        marker = await self.stream.publish("marker", b"")
        state = (await self.stream.stream_info("members", "members.*")).state
        if state.last_seq < marker.seq:
            raise stormglass.Fail("the replica is behind")
        return [int(subject.partition(".")[2]) for subject in state.subjects or {}]


async def create(host: str) -> None:
    connection = await nats.connect(host)
    await connection.jetstream(timeout=1).add_stream(name="members", subjects=["members.*", "marker"], num_replicas=3)
    await connection.close()


if sys.argv[1:]:
    asyncio.run(create(sys.argv[1]))
else:
    stormglass.serve(Members)
