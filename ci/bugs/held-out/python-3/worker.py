import asyncio
import sys

import aio_pika
import stormglass


async def work(message: aio_pika.abc.AbstractIncomingMessage) -> None:
    job = int(message.body)
    async with message.process(requeue=True), stormglass.job(job):
        print(f"working on {job}", flush=True)


async def main(address: str) -> None:
    connection = await aio_pika.connect_robust(f"amqp://guest:guest@{address}/?heartbeat=5", timeout=10)
    async with connection:
        channel = await connection.channel()
        await channel.set_qos(prefetch_count=4)
        queue = await channel.declare_queue("jobs", durable=True)
        await queue.consume(work)
        print("consuming", flush=True)
        await asyncio.Future()


asyncio.run(main(sys.argv[1]))
