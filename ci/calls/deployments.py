"""Starts a protocol's server, with its caller behind the proxy, in a role or in a container."""

import contextlib
import json
import os
import subprocess
import sys
import sysconfig
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, cast
from xmlrpc.client import ServerProxy

from caller import Caller

Json = dict[str, Any]
HERE = Path(__file__).resolve().parent
REQUEST_SECONDS = 300
CALLER_PORT = 7412
SERVER_PORT = 7411


@dataclass
class Server:
    # A built-in target. Without one, the protocol's file is also its server.
    target: str | None
    # The URL for a caller in a role.
    url: str


SERVERS = {
    "redis": Server("redis", "redis://{}"),
    "postgres": Server("postgres", "postgresql://postgres@{}/postgres"),
    "mysql": Server("mariadb", "mysql://root@{}"),
    "mongodb": Server("mongodb", "mongodb://{}/?directConnection=true"),
    "amqp": Server("rabbitmq", "amqp://{}"),
    "grpc": Server(None, "http://{}"),
    "http": Server(None, "http://{}"),
}
SERVICES: dict[str, Json] = {
    "redis": {"image": "stand-in/redis", "expose": [6379]},
    "postgres": {"image": "stand-in/postgres", "expose": [5432], "environment": ["POSTGRES_HOST_AUTH_METHOD=trust"]},
}
CARRIERS = {"proxy": list(SERVERS), "roles": list(SERVERS), "compose": [*SERVICES, "grpc", "http"]}


class RequestError(Exception):
    pass


@dataclass
class Run:
    """Speaks harness/testing/PROTOCOL.md, one request at a time."""

    process: subprocess.Popen[str]

    def ask(self, op: str, **fields: object) -> Json:
        assert self.process.stdin
        assert self.process.stdout
        print(json.dumps({"id": 1, "op": op, **fields}), file=self.process.stdin, flush=True)
        watchdog = threading.Timer(REQUEST_SECONDS, self.process.kill)
        watchdog.daemon = True
        watchdog.start()
        line = self.process.stdout.readline()
        watchdog.cancel()
        if not line:
            raise ConnectionError(f"the run has ended without an answer to `{op}`")
        answer = json.loads(line)
        if "error" in answer:
            raise RequestError(f"{op}: {answer['error']}")
        return dict(answer["result"])


def python_role(port: int, script: str, *words: str) -> str:
    args = ["-B", str(HERE / script), *words, str(port)]
    return f"command = {json.dumps(sys.executable)}\nargs = {json.dumps(args)}\nport = {port}\n"


def python_service(port: int, script: str, *words: str) -> Json:
    # The image lacks the system's libraries that the drivers load, such as libstdc++.
    libraries = f"/usr/lib/{sysconfig.get_config_var('MULTIARCH')}"
    return {
        "image": "stand-in/python",
        "command": ["python3", f"/calls/{script}", *words, str(port)],
        "volumes": [f"{HERE}:/calls:ro", f"{sysconfig.get_path('purelib')}:/drivers:ro", f"{libraries}:/libraries:ro"],
        "environment": {"PYTHONPATH": "/drivers", "LD_LIBRARY_PATH": "/libraries"},
        "expose": [port],
        "init": True,
    }


def write_target(protocol: str, carrier: str, folder: Path) -> str:
    server = SERVERS[protocol]
    script = f"{protocol}_calls.py"
    if carrier == "proxy" and server.target:
        return server.target
    if carrier == "compose":
        callee = SERVICES.get(protocol) or python_service(SERVER_PORT, script)
        caller = python_service(CALLER_PORT, "caller.py", protocol, server.url.format(f"callee:{callee['expose'][0]}"))
        file = folder / "compose.yaml"
        file.write_text(json.dumps({"services": {"callee": callee, "caller": caller}}))
        return str(file)
    text = "[role.callee]\n"
    text += f'target = "{server.target}"\n' if server.target else python_role(SERVER_PORT, script)
    if carrier == "roles":
        url = server.url.format("{{ roles.callee.address }}")
        text += "[role.caller]\n" + python_role(CALLER_PORT, "caller.py", protocol, url)
    file = folder / "roles.toml"
    file.write_text(text)
    return str(file)


@contextlib.contextmanager
def deployed(program: str, protocol: str, carrier: str, out: Path) -> Iterator[tuple[Run, Caller]]:
    command = [program, "drive", write_target(protocol, carrier, out), "--seed=1", f"--out={out}"]
    # The servers and the caller listen on every address, so they must have namespaces of their own.
    environment = os.environ | {"STORMGLASS_SANDBOX": "required"}
    with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        run = Run(child)
        run.ask("start", protocol=1)
        if carrier == "proxy":
            caller = Caller(protocol, run.ask("address")["url"])
        else:
            caller = cast(Caller, ServerProxy(f"http://{run.ask('address', name='caller')['address']}"))
        # The first count creates the tables.
        caller.count("none")
        yield run, caller
        run.ask("stop")
