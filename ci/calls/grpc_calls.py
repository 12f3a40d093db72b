"""Cleartext gRPC through grpcio and grpclib. With a port as its argument, this file is the server.

A reset cancels the handler, so a fault that comes too early prevents the write.
"""

import asyncio
import sys
from collections import Counter
from collections.abc import AsyncIterator, Callable
from typing import Any

import grpc
import grpclib.client
import grpclib.config
import grpclib.encoding.base
from cases import WORK_SECONDS, Action, Cases, Count, Trial, expect, in_order, wait

CASES = Cases()
BOTH = "grpcio grpclib"
SERVICE = "shop.Billing"
PING_MS = 100
Messages = AsyncIterator[bytes]
Call = Callable[[str, list[bytes]], list[bytes]]
charges: Counter[bytes] = Counter()


async def total(requests: Messages, _context: Any) -> Messages:
    async for key in requests:
        yield str(charges[key]).encode()


async def charge(requests: Messages, context: Any) -> Messages:
    keys = [key.strip() async for key in requests]
    await context.send_initial_metadata([])
    await asyncio.sleep(WORK_SECONDS)
    charges.update(keys)
    yield b"ok"


async def settle(requests: Messages, _context: Any) -> Messages:
    """Answers each message at once, and writes only at the end."""
    keys = []
    async for key in requests:
        keys.append(key.strip())
        yield key
    await asyncio.sleep(WORK_SECONDS)
    charges.update(keys)


async def serve(port: str) -> None:
    # On the wire, a unary call is a stream of one message.
    methods = {it.__name__.title(): grpc.stream_stream_rpc_method_handler(it) for it in (total, charge, settle)}
    handler = grpc.method_handlers_generic_handler(SERVICE, methods)
    server = grpc.aio.server(handlers=[handler], options=[("grpc.http2.max_ping_strikes", 0)])
    server.add_insecure_port(f"0.0.0.0:{port}")
    await server.start()
    await server.wait_for_termination()


class Bytes(grpclib.encoding.base.CodecBase):
    __content_subtype__ = "proto"

    def encode(self, message: bytes, _kind: object) -> bytes:
        return message

    decode = encode


def grpcio_channel(trial: Trial, *, pings: bool = False) -> Any:
    options = {"enable_http_proxy": 0, "enable_retries": 0, "use_local_subchannel_pool": 1}
    if pings:
        options |= {"keepalive_time_ms": PING_MS, "keepalive_permit_without_calls": 1}
    settings = [(f"grpc.{name}", value) for name, value in options.items()]
    return trial.closing(grpc.insecure_channel(f"{trial.host}:{trial.port}", settings))


async def grpclib_channel(trial: Trial, *, pings: bool = False) -> Any:
    settings = grpclib.config.Configuration(
        _keepalive_time=PING_MS / 1000 if pings else None,
        _keepalive_permit_without_calls=True,
        _http2_min_sent_ping_interval_without_data=0.01,
    )
    return trial.closing(grpclib.client.Channel(trial.host, trial.port, codec=Bytes(), config=settings))


def connect(driver: str, trial: Trial, *, pings: bool = False) -> Call:
    channel = grpcio_channel(trial, pings=pings) if driver == "grpcio" else wait(grpclib_channel(trial, pings=pings))

    def call(method: str, messages: list[bytes]) -> list[bytes]:
        path = f"/{SERVICE}/{method}"
        if driver == "grpclib":
            return list(wait(grpclib.client.StreamStreamMethod(channel, path, bytes, bytes)(messages)))
        if len(messages) == 1:
            return [channel.unary_unary(path)(messages[0])]
        return list(channel.stream_stream(path)(iter(messages)))

    return call


def connected(driver: str, trial: Trial, *, pings: bool = False) -> Call:
    call = connect(driver, trial, pings=pings)
    call("Total", [b"none"])
    return call


def observe(url: str) -> Count:
    call = connect("grpcio", Trial(url, ""))
    return lambda key: int(call("Total", [key.encode()])[0])


@CASES.add(BOTH, f"/{SERVICE}/Charge", "Charge", sample=True)
def new_connection(driver: str, trial: Trial) -> Action:
    call = connect(driver, trial)
    return lambda: expect(call("Charge", [trial.key.encode()]), [b"ok"])


@CASES.add(BOTH, "Charge", counts=(1, 2), sample=True)
def second_call(driver: str, trial: Trial) -> Action:
    """Header compression can leave only an index in place of the method."""
    action = new_connection(driver, trial)
    action()
    return action


@CASES.add(BOTH, "Charge")
def heartbeat(driver: str, trial: Trial) -> Action:
    call = connected(driver, trial, pings=True)
    return in_order(lambda: wait(asyncio.sleep(2 * PING_MS / 1000)), lambda: call("Charge", [trial.key.encode()]))


@CASES.add(BOTH, "Charge", counts=(0, 20))
def client_stream(driver: str, trial: Trial) -> Action:
    call = connected(driver, trial)
    return lambda: expect(call("Charge", [trial.key.encode().ljust(20_000)] * 20), [b"ok"])


@CASES.add(BOTH, "Settle", counts=(0, 5), sample=True)
def server_stream(driver: str, trial: Trial) -> Action:
    call = connected(driver, trial)
    messages = [trial.key.encode().ljust(50_000)] * 5
    return lambda: expect(call("Settle", messages), messages)


@CASES.add("grpclib", "Settle", counts=(0, 2))
def dialogue(_driver: str, trial: Trial) -> Action:
    """The call cannot end unless its first answers pass."""
    method = grpclib.client.StreamStreamMethod(wait(grpclib_channel(trial)), f"/{SERVICE}/Settle", bytes, bytes)

    async def converse() -> None:
        async with method.open() as stream:
            for _ in range(2):
                await stream.send_message(trial.key.encode())
                await stream.recv_message()
            await stream.end()
            await stream.recv_trailing_metadata()

    return lambda: wait(converse())


@CASES.add("grpcio", "Charge", bare=False)
def shared_connection(_driver: str, trial: Trial) -> Action:
    """A later call on the same connection ends first."""
    channel = grpcio_channel(trial)
    read = channel.unary_unary(f"/{SERVICE}/Total")
    read(b"none")

    def overlap() -> None:
        charged = channel.unary_unary(f"/{SERVICE}/Charge").future(trial.key.encode())
        read.future(b"none").exception()
        charged.result()

    return overlap


if __name__ == "__main__":
    asyncio.run(serve(sys.argv[1]))
