import asyncpg
import stormglass


class Client(stormglass.Client):
    reconnects = False

    async def connect(self) -> None:
        self.db = await asyncpg.connect(host=self.host, port=self.port, user="postgres", timeout=self.timeout)

    async def submit(self, job: int) -> None:
        await self.db.execute("INSERT INTO job VALUES ($1) ON CONFLICT DO NOTHING", job)

    async def pending(self) -> list[int]:
        return [row["id"] for row in await self.db.fetch("SELECT id FROM job")]


if __name__ == "__main__":
    stormglass.serve(Client)
