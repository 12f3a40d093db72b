import stormglass
from saq import Queue


class Client(stormglass.Client):
    reconnects = True

    async def connect(self) -> None:
        self.queue = Queue.from_url(f"redis://{self.address}")

    async def submit(self, job: int) -> None:
        await self.queue.enqueue("work", number=job, key=str(job), retries=25)

    async def pending(self) -> list[int]:
        ids = await self.queue.redis.zrange(self.queue.namespace("incomplete"), 0, -1)
        return [int(job_id.split(b":")[-1]) for job_id in ids]


if __name__ == "__main__":
    stormglass.serve(Client)
