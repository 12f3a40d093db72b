"""A client program for the target `reference`. It speaks the frames of the built-in servers."""

import json
import socket
import sys

# The positions of Call::Request, Request::Custom and Response::Json in their enums.
REQUEST, CUSTOM, JSON = 2, 12, 5


def number(value):
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + number(value >> 7)


def text(value):
    return number(len(value.encode())) + value.encode()


def skip_number(body):
    return body[next(at for at, byte in enumerate(body) if byte < 128) + 1 :]


class Client:
    def __init__(self, hello):
        self.hello, self.stream = hello, None

    def ask(self, request):
        if self.stream is None:
            host, port = self.hello["address"].rsplit(":", 1)
            connection = socket.create_connection((host, int(port)), self.hello["op_timeout_ms"] * 0.75 / 1000)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.stream = connection.makefile("rwb")
        body = b"".join(map(number, [1, request["id"], REQUEST, self.hello["process"], request["id"], CUSTOM]))
        body += text(request["f"]) + text(json.dumps(request["value"]))
        self.stream.write(len(body).to_bytes(4, "little") + body)
        self.stream.flush()
        frame = self.stream.read(int.from_bytes(self.stream.read(4), "little"))
        if not frame:
            raise ConnectionError("the server closed the connection")
        _, kind, *rest = skip_number(frame[1:])
        answer = skip_number(bytes(rest)).decode()
        return {"type": "ok", "value": json.loads(answer)} if kind == JSON else {"type": "fail", "error": answer}

    def answer(self, request):
        try:
            return self.ask(request)
        except OSError as error:
            self.stream = None
            return {"type": "fail" if request["f"] in self.hello["read_only"] else "info", "error": str(error)}


def main():
    hello = json.loads(sys.stdin.readline())
    client = Client(hello["value"])
    print(json.dumps({"id": hello["id"], "type": "ok"}), flush=True)
    for request in map(json.loads, sys.stdin):
        print(json.dumps({"id": request["id"], **client.answer(request)}), flush=True)


if __name__ == "__main__":
    main()
