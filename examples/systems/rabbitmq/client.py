import sys
import time

import pika
import stormglass


class Queue(stormglass.Client):
    reconnects = False
    definite_errors = (pika.exceptions.UnroutableError,)

    def connect(self) -> None:
        self.server = pika.BlockingConnection(pika.ConnectionParameters(self.host))
        self.channel = self.server.channel()
        self.channel.confirm_delivery()

    def enqueue(self, element: int) -> None:
        persistent = pika.BasicProperties(delivery_mode=2)
        self.channel.basic_publish("", "storm", str(element), persistent, mandatory=True)

    def dequeue(self) -> int | None:
        deadline = time.monotonic() + self.timeout
        delivery, _, body = self.channel.basic_get("storm", auto_ack=self.options["ack"] == "auto")
        if delivery and self.options["ack"] != "auto":
            # The answer would come too late to be recorded. Without an ack, RabbitMQ delivers the element again.
            if time.monotonic() > deadline:
                raise TimeoutError
            self.channel.basic_ack(delivery.delivery_tag)
        return int(body) if delivery else None


if sys.argv[1:]:
    channel = pika.BlockingConnection(pika.ConnectionParameters("n1")).channel()
    channel.queue_declare("storm", durable=True, arguments={"x-queue-type": sys.argv[1]})
else:
    stormglass.serve(Queue)
