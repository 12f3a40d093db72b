"""RabbitMQ through pika and py-amqp. A key's count is the number of messages in its queue, or -1 without a queue."""

import time
from typing import Any

import amqp
import pika
from cases import Action, Cases, Count, Trial, in_order

CASES = Cases()
BOTH = "pika py-amqp"
NO_QUEUE = -1


class Channel:
    """A connection with one channel, for the queue of a trial."""

    def __init__(self, driver: str, trial: Trial, *, confirms: bool = False, heartbeat: int = 0) -> None:
        self.is_pika = driver == "pika"
        self.queue = trial.key
        if self.is_pika:
            settings = pika.ConnectionParameters(trial.host, trial.port, heartbeat=heartbeat)
            self.connection = pika.BlockingConnection(settings)
        else:
            address = f"{trial.host}:{trial.port}"
            self.connection = amqp.Connection(address, confirm_publish=confirms, heartbeat=heartbeat)
            self.connection.connect()
        self.raw = trial.closing(self.connection).channel()
        if confirms and self.is_pika:
            self.raw.confirm_delivery()

    def declare(self) -> None:
        self.raw.queue_declare(self.queue, auto_delete=False)

    def publish(self, body: bytes = b"job") -> None:
        if self.is_pika:
            self.raw.basic_publish("", self.queue, body)
        else:
            self.raw.basic_publish(amqp.Message(body), routing_key=self.queue)

    def get(self, *, auto_ack: bool) -> Any:
        message = self.raw.basic_get(self.queue, auto_ack)
        return (message[0] if self.is_pika else message).delivery_tag


def observe(url: str) -> Count:
    channel = Channel("py-amqp", Trial(url, "")).raw

    def count(key: str) -> int:
        try:
            return int(channel.queue_declare(key, passive=True).message_count)
        except amqp.NotFound:
            return NO_QUEUE

    return count


def with_queue(driver: str, trial: Trial, **options: Any) -> Channel:
    channel = Channel(driver, trial, **options)
    channel.declare()
    return channel


# A declaration is a preparation, which a bare point skips.
@CASES.add(BOTH, "queue.declare", bare=False, counts=(NO_QUEUE, 0))
def declare(driver: str, trial: Trial) -> Action:
    return Channel(driver, trial).declare


@CASES.add(BOTH, "basic.publish", sample=True)
def new_connection(driver: str, trial: Trial) -> Action:
    with_queue(driver, trial)
    return lambda: Channel(driver, trial, confirms=True).publish()


@CASES.add(BOTH, "basic.publish", counts=(1, 2))
def large_second_publish(driver: str, trial: Trial) -> Action:
    channel = with_queue(driver, trial, confirms=True)
    channel.publish()
    return lambda: channel.publish(b"x" * 300_000)


@CASES.add(BOTH, "basic.publish", sides=("before",), counts=(1, 2))
def second_publish_without_confirms(driver: str, trial: Trial) -> Action:
    channel = with_queue(driver, trial)
    channel.publish()
    # Another connection waits for the first message, so that no answer separates the two.
    other = Channel("py-amqp", trial).raw
    for _ in range(1000):
        if other.queue_declare(trial.key, passive=True).message_count:
            # The caller notices a reset only when it waits for an answer.
            return in_order(channel.publish, channel.declare)
        time.sleep(0.005)
    raise TimeoutError("the first message has not reached its queue")


@CASES.add(BOTH, "basic.get", counts=(2, 1), sample=True)
def get(driver: str, trial: Trial) -> Action:
    channel = with_queue(driver, trial, confirms=True)
    channel.publish(b"x" * 300_000)
    channel.publish()
    return lambda: channel.get(auto_ack=True)


@CASES.add(BOTH, "basic.ack", sides=("before",), counts=(1, 0))
def ack(driver: str, trial: Trial) -> Action:
    channel = with_queue(driver, trial, confirms=True)
    channel.publish()
    tag = channel.get(auto_ack=False)
    return in_order(lambda: channel.raw.basic_ack(tag), channel.declare)


@CASES.add(BOTH, "tx.commit", counts=(0, 50), sample=True)
def commit(driver: str, trial: Trial) -> Action:
    channel = with_queue(driver, trial)
    channel.raw.tx_select()
    for _ in range(50):
        channel.publish()
    # Its answer shows that the messages have passed, before the fault is set.
    channel.declare()
    return in_order(channel.raw.tx_commit)


@CASES.add(BOTH, "tx.commit", bare=False, counts=(0, 2))
def transaction(driver: str, trial: Trial) -> Action:
    channel = with_queue(driver, trial)
    return in_order(channel.raw.tx_select, channel.publish, channel.publish, channel.raw.tx_commit)


@CASES.add(BOTH, "basic.publish")
def delivery(driver: str, trial: Trial) -> Action:
    """The server pushes a copy of the message to the publisher, which is waiting for its confirm."""
    channel = with_queue(driver, trial, confirms=True)
    callback = "on_message_callback" if channel.is_pika else "callback"
    copies = f"{trial.key}-copies"
    channel.raw.queue_declare(copies, exclusive=True)
    channel.raw.basic_consume(copies, **{callback: lambda *_: None})
    headers = {"CC": [copies]}
    if channel.is_pika:
        return lambda: channel.raw.basic_publish("", trial.key, b"job", pika.BasicProperties(headers=headers))
    return lambda: channel.raw.basic_publish(amqp.Message(b"job", application_headers=headers), routing_key=trial.key)


@CASES.add(BOTH, "basic.publish")
def heartbeat(driver: str, trial: Trial) -> Action:
    if driver == "pika":
        # Each end checks twice a second whether it must send a heartbeat.
        channel = with_queue(driver, trial, confirms=True, heartbeat=1)
        return in_order(lambda: channel.connection.sleep(1.1), channel.publish)
    channel = with_queue(driver, trial, confirms=True, heartbeat=60)
    return in_order(channel.connection.send_heartbeat, channel.publish)
