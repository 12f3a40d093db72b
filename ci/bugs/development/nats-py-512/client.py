import nats
import stormglass


class Client(stormglass.Client):
    reconnects = False

    async def connect(self) -> None:
        self.connection = await nats.connect(f"nats://{self.address}", allow_reconnect=False)

    async def submit(self, job: int) -> None:
        await self.connection.jetstream().publish("jobs", str(job).encode(), timeout=self.timeout)


if __name__ == "__main__":
    stormglass.serve(Client)
