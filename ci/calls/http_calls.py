"""HTTP/1 through Requests and HTTPX. With a port as its argument, this file is the server.

A streaming handler gives up when its connection ends, so a fault that comes too early prevents the write.
"""

import contextlib
import select
import socket
import ssl
import sys
from collections import Counter
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import httpx
import requests
from cases import WORK_SECONDS, Action, Cases, Count, Trial, expect, in_order

CASES = Cases()
BOTH = "requests httpx"
PATH = "/v1/payments/capture"
NAME = f"POST {PATH}"
LARGE = b"x" * 500_000
# Stormglass waits 2 s for the end of an answer.
ENDLESS_SECONDS = 3
MAX_CHUNKS = 100
TLS_HANDSHAKE = b"\x16"
charges: Counter[str] = Counter()


def anonymous_tls(*, is_server: bool) -> ssl.SSLContext:
    """These ciphers need no certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers("AECDH:!eNULL:@SECLEVEL=0")
    return context


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(OSError):
            if self.request.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE:
                self.request = anonymous_tls(is_server=True).wrap_socket(self.request, server_side=True)
                self.setup()
            super().handle()

    def head(self, status: int, **headers: object) -> None:
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), str(value))
        self.end_headers()

    def answer(self, body: bytes) -> None:
        self.head(200, content_length=len(body))
        self.wfile.write(body)

    def read_body(self) -> None:
        if "content-length" in self.headers:
            self.rfile.read(int(self.headers["content-length"]))
            return
        for _ in range(MAX_CHUNKS):
            size = int(self.rfile.readline() or b"0", 16)
            self.rfile.read(size + 2)
            if not size:
                return

    def work(self, seconds: float = WORK_SECONDS) -> None:
        if select.select([self.connection], [], [], seconds)[0]:
            raise ConnectionAbortedError

    def do_HEAD(self) -> None:
        self.head(200, content_length=100)

    def do_GET(self) -> None:
        self.answer(str(charges[urlsplit(self.path).query]).encode())

    def do_POST(self) -> None:
        query = dict(parse_qsl(urlsplit(self.path).query))
        key = query["key"]
        self.read_body()
        match query.get("answer"):
            case "redirect":
                self.head(307, location=f"{PATH}?key={key}", content_length=0)
            case "stream":
                self.head(200, transfer_encoding="chunked")
                self.wfile.write(b"1\r\no\r\n")
                self.work()
                charges[key] += 1
                self.wfile.write(b"1\r\nk\r\n0\r\n\r\n")
            case "until-close":
                self.head(200, connection="close")
                self.work()
                charges[key] += 1
                self.wfile.write(b"ok")
            case "endless":
                charges[key] += 1
                self.head(200, transfer_encoding="chunked")
                self.work(ENDLESS_SECONDS)
                self.wfile.write(b"2\r\nok\r\n0\r\n\r\n")
            case "slow":
                self.work()
                charges[key] += 1
                self.answer(b"ok")
            case "empty":
                charges[key] += 1
                self.head(204)
            case other:
                charges[key] += 1
                self.answer(LARGE if other == "large" else b"ok")


class StatusError(Exception):
    pass


def connect(driver: str, trial: Trial) -> Any:
    if driver == "httpx":
        context = anonymous_tls(is_server=False)
        return trial.closing(httpx.Client(trust_env=False, follow_redirects=True, timeout=None, verify=context))
    session = requests.Session()
    session.trust_env = False
    return trial.closing(session)


def connected(driver: str, trial: Trial) -> Any:
    client = connect(driver, trial)
    client.get(trial.url)
    return client


def observe(url: str) -> Count:
    client = connect("requests", Trial(url, ""))
    return lambda key: int(client.get(f"{url}/count?{key}").text)


def check_status(response: Any) -> None:
    if response.status_code not in (HTTPStatus.OK, HTTPStatus.NO_CONTENT):
        raise StatusError(response.status_code)


def post(client: Any, trial: Trial, answer: str = "", path: str = PATH, **options: object) -> Action:
    def send() -> None:
        response = client.post(f"{trial.url}{path}?key={trial.key}&answer={answer}", **options or {"json": [5]})
        check_status(response)
        expect(response.content, {"large": LARGE, "empty": b""}.get(answer, b"ok"))

    return send


@CASES.add(BOTH, NAME, sample=True)
def new_connection(driver: str, trial: Trial) -> Action:
    return post(connect(driver, trial), trial)


@CASES.add(BOTH, "/orders/{id}/pay", "POST /orders/{id}/pay", "POST /orders/17/pay")
def pool(driver: str, trial: Trial) -> Action:
    return post(connected(driver, trial), trial, path="/orders/17/pay")


@CASES.add(BOTH, "POST /jobs/ack", bare=False, counts=(1, 2))
def after_other_routes(driver: str, trial: Trial) -> Action:
    client = connect(driver, trial)
    claim = post(client, trial, path="/jobs/claim")
    return in_order(lambda: client.head(trial.url), claim, post(client, trial, path="/jobs/ack"))


@CASES.add(BOTH, NAME, sample=True)
def redirect(driver: str, trial: Trial) -> Action:
    return post(connected(driver, trial), trial, "redirect")


@CASES.add(BOTH, NAME, "POST /old/capture")
def redirect_to_other_route(driver: str, trial: Trial) -> Action:
    return post(connected(driver, trial), trial, "redirect", "/old/capture")


@CASES.add(BOTH, NAME, sample=True)
def stream(driver: str, trial: Trial) -> Action:
    return post(connected(driver, trial), trial, "stream")


@CASES.add("requests", NAME, sample=True)
def status_of_stream(driver: str, trial: Trial) -> Action:
    """The caller takes the head for a success, as code with `fetch` often does."""
    client = connected(driver, trial)

    def send() -> None:
        response = client.post(f"{trial.url}{PATH}?key={trial.key}&answer=stream", stream=True)
        check_status(response)
        with contextlib.suppress(requests.RequestException):
            list(response.iter_content())

    return send


@CASES.add(BOTH, NAME)
def answer_until_close(driver: str, trial: Trial) -> Action:
    return post(connected(driver, trial), trial, "until-close")


@CASES.add(BOTH, NAME)
def empty_answer(driver: str, trial: Trial) -> Action:
    return post(connected(driver, trial), trial, "empty")


@CASES.add(BOTH, NAME, sample=True)
def large_answer(driver: str, trial: Trial) -> Action:
    return post(connected(driver, trial), trial, "large")


@CASES.add(BOTH, NAME)
def chunked_upload(driver: str, trial: Trial) -> Action:
    body: dict[str, Any] = {"content" if driver == "httpx" else "data": iter([LARGE, b"end"])}
    return post(connected(driver, trial), trial, **body)


@CASES.add(BOTH, NAME)
def interim_answer(driver: str, trial: Trial) -> Action:
    return post(connected(driver, trial), trial, "slow", json=[5], headers={"Expect": "100-continue"})


@CASES.add("httpx", NAME, bare=False, uncertain=True, sample=True)
def endless_stream(driver: str, trial: Trial) -> Action:
    return post(connected(driver, trial), trial, "endless")


@CASES.add("httpx", sides=("after",), uncertain=True)
def tls(driver: str, trial: Trial) -> Action:
    trial.url = trial.url.replace("http:", "https:")
    return post(connected(driver, trial), trial)


if __name__ == "__main__":
    ThreadingHTTPServer(("0.0.0.0", int(sys.argv[1])), Handler).serve_forever()
