"""Restarts Redis, and compares a client from before the restart with a new one."""

import sys
import time

from processes import HOST, SHOWN, Client, free_port, running_client, running_server

ATTEMPTS = 10


def recovers(client: Client) -> bool:
    for element in range(ATTEMPTS):
        try:
            answer = client.ask("add", element)
        except TimeoutError as error:
            print(error)
            return False
        if answer["type"] == "ok":
            return True
        time.sleep(0.5)
    return False


def main() -> int:
    port = free_port()
    url = f"redis://{HOST}:{port}"
    command = ["redis-server", "--bind", HOST, "--port", str(port)]
    with running_client(url=url) as old_client:
        with running_server(command, port):
            old_client.require("add", 1)
        with running_server(command, port), running_client(url=url) as new_client:
            new_client.require("add", 2)
            return 0 if recovers(old_client) else SHOWN


if __name__ == "__main__":
    sys.exit(main())
