import aio_pika
import stormglass


class Client(stormglass.Client):
    reconnects = False

    async def connect(self) -> None:
        self.connection = await aio_pika.connect(host=self.host, port=self.port, timeout=self.timeout)
        self.channel = await self.connection.channel(on_return_raises=True)

    async def submit(self, job: int) -> None:
        message = aio_pika.Message(str(job).encode(), delivery_mode=aio_pika.DeliveryMode.PERSISTENT)
        await self.channel.default_exchange.publish(message, routing_key="jobs")


if __name__ == "__main__":
    stormglass.serve(Client)
