"""Pauses Redis until a read times out, and then reads another key."""

import signal
import sys

from processes import HOST, SHOWN, free_port, running_client, running_server


def main() -> int:
    port = free_port()
    command = ["redis-server", "--bind", HOST, "--port", str(port)]
    with running_server(command, port) as server, running_client(url=f"redis://{HOST}:{port}") as client:
        client.require("write", ["first", 1])
        client.require("write", ["second", 2])
        server.send_signal(signal.SIGSTOP)
        client.ask("read", ["first", None])
        server.send_signal(signal.SIGCONT)
        _, number = client.require("read", ["second", None])
    return 0 if number == 2 else SHOWN


if __name__ == "__main__":
    sys.exit(main())
