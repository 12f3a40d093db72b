"""Connects a client to Stormglass: subclass `Client` and pass the class to `serve`.

`stormglass new` wrote this file. It needs Python 3.10 and no packages. The methods and their
outcomes are described in targets/helpers/README.md of Stormglass.
"""

from __future__ import annotations

import contextlib
import functools
import json
import linecache
import os
import queue
import socket
import sys
import threading
import time
import traceback
import warnings
from collections.abc import Awaitable, Iterator
from typing import Any, BinaryIO, NoReturn


class Fail(Exception):
    """The operation had no effect and never will. The connection stays in use."""


class Contention(Fail):
    """Like `Fail`, but the operation has lost against another client, which is no outage."""


class Client:
    """One connection. Add `connect` and a method for each operation; each may be `async`."""

    #: Exceptions which prove that a change had no effect. "Connection refused" is no proof if
    #: the driver retries, because an earlier attempt may have succeeded.
    definite_errors: tuple[type[BaseException], ...] = ()
    #: Whether the library reconnects by itself. If so, a run keeps this instance after errors and
    #: timeouts, and may call a method while a call that has timed out still runs in another thread.
    reconnects: bool | None = None

    def __init__(self, greeting: dict[str, Any]) -> None:
        self.greeting = greeting
        self.home: str = greeting["home"]
        self.address: str = greeting["address"]
        host, _, port = self.address.rpartition(":")
        self.host, self.port = host.strip("[]"), int(port) if port.isdigit() else 0
        self.nodes: list[dict[str, str]] = greeting["nodes"]
        self.options: dict[str, str] = greeting["options"]
        #: Seconds for the driver's timeouts, a little less than the operation timeout.
        self.timeout: float = greeting["op_timeout_ms"] * 0.8 / 1000
        #: Set this to the name of the node in use, if that is not the home node.
        self.node: str | None = None

    def connect(self) -> Any:
        """Opens the connection, before the first operation."""

    def close(self) -> Any:
        """Closes each attribute that has a `close` method. The instance is not used again."""
        for value in reversed(list(vars(self).values())):
            if hasattr(type(value), "close"):
                with contextlib.suppress(Exception):
                    _resolve(value.close(), self.timeout)

    def is_definite(self, error: BaseException) -> bool:
        """Returns whether `error` proves that the operation had no effect and never will."""
        return isinstance(error, self.definite_errors)

    def extra_keys(self) -> list[str]:
        """Returns further keys to remove from a Redis that `--endpoint` names."""
        return []

    def lost(self, lock: str | None = None) -> None:
        """Reports that the lock was lost. Any thread may call this."""
        _send(_encode({"event": "lost", **({"lock": lock} if lock else {})}))


def violation(message: str) -> None:
    """Reports that the system has broken one of your rules, which makes the run invalid.

    It returns, and the operation goes on. Any thread of a client may call it, and so may a worker
    of the workload `jobs`. Anywhere else, it only writes to standard error.
    """
    caller = sys._getframe(1)
    notice = _notice("violation", str(message), caller.f_code.co_filename, caller.f_lineno)
    if _answers:
        _send(_encode(notice))
        return
    print(f"violation at {notice['file']}:{notice['line']}: {notice['message']}", file=sys.stderr)
    if address := os.environ.get(_JOBS):
        with contextlib.suppress(OSError), _connect(address) as connection:
            _report(connection, _encode(notice))


@contextlib.contextmanager
def no_effect() -> Iterator[None]:
    """Makes errors in the block `fail`. Use it for what precedes the change or its COMMIT."""
    try:
        yield
    except Exception as error:
        if isinstance(error, Fail) or _is_bug(error) and not _assertion(error):
            raise
        raise _NoEffect(_describe(error)) from error


class job:
    """Reports one attempt at a job: put the work of the job function in `with job(id) as attempt:`.

    Use `async with` in a coroutine. Outside of a Stormglass run, it only runs the block.
    """

    def __init__(self, job_id: int | str) -> None:
        self._id = job_id
        self._end = "done"
        self._connection: socket.socket | None = None

    def skip(self) -> None:
        """Says that this job already had its effect, so that this attempt has none."""
        self._end = "skipped"

    def __enter__(self) -> job:  # noqa: PYI034
        if address := os.environ.get(_JOBS):
            line = f"start {int(self._id)}"
            self._connection = _connect(address)
            try:
                _report(self._connection, line)
            except BaseException:
                self._connection.close()
                raise
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if self._connection:
            # The work is over, so a report that fails must not change its outcome.
            with self._connection, contextlib.suppress(OSError):
                if notice := _assertion(error):
                    _report(self._connection, _encode(notice))
                _report(self._connection, self._end if error is None else "failed")

    async def __aenter__(self) -> job:  # noqa: PYI034
        import asyncio  # Slow to import, and most programs do not need it.

        if not os.environ.get(_JOBS):
            return self
        try:
            return await asyncio.to_thread(self.__enter__)
        except asyncio.CancelledError:
            # The thread still waits, and the attempt would stay open.
            if self._connection:
                with contextlib.suppress(OSError):
                    self._connection.shutdown(socket.SHUT_RDWR)
            raise

    async def __aexit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        import asyncio

        if self._connection:
            await asyncio.to_thread(self.__exit__, None, error, None)


def serve(client: type[Client]) -> NoReturn:
    """Answers the requests on standard input, and exits at its end."""
    global _answers
    # Replacing the descriptor also redirects C libraries and child processes.
    _answers = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)
    sys.stdout.flush()
    sys.stdout = sys.stderr
    warnings.showwarning = _show_warning
    threading.excepthook = functools.partial(_end_of_thread, threading.excepthook)
    workers: dict[int, _Worker] = {}
    threading.Thread(target=_enforce_deadlines, args=(workers,), daemon=True).start()
    for line in sys.stdin.buffer:
        request = json.loads(line.decode())
        number = request.get("client", 0)
        if request["f"] == "hello":
            if request["value"].get("jobs"):
                os.environ[_JOBS] = request["value"]["jobs"]
            sample = client(request["value"])
            offer = {"operations": _operations(client), "concurrency": 1000, "keys": sample.extra_keys()}
            if sample.reconnects is not None:
                offer["reconnects"] = sample.reconnects
            workers[number] = _Worker(client, request["value"], reconnects=sample.reconnects is True)
            _send(_encode({"id": request["id"], "type": "ok", "value": offer}))
        elif request["f"] == "goodbye":
            arguments = (request["id"], workers.pop(number, None))
            threading.Thread(target=_say_goodbye, args=arguments, daemon=True).start()
        else:
            if workers[number].expired:
                workers[number] = workers[number].successor()
            workers[number].submit(request)
    # A driver's threads must not keep the process alive.
    os._exit(0)


_JOBS = "STORMGLASS_JOBS"
# Stormglass keeps less than this of a message, after it has masked the secrets.
_MAX_MESSAGE = 10_000
# Each call that has timed out and still runs holds a thread.
_MAX_ABANDONED = 100
_READS = ("read", "final-read", "watch", "leader", "pending", "effects")
# Methods that must return whether they took effect, with the errors that Stormglass knows as normal.
_CONDITIONAL = {
    "cas": "the register does not hold the expected value",
    "transfer": "insufficient funds",
    "insert_if_absent": "conflict with an existing row",
    "acquire": "held",
    "renew": "the lock was lost",
}
_UNCONDITIONAL = ("write", "add", "increment", "enqueue", "submit", "release", "fenced_write", "open")
_FIELDS = {
    "transfer": ("from", "to", "amount"), "watch": ("from",),
    "send": ("key", "message"), "poll": ("key", "from"),
}  # fmt: skip
_IGNORED_FIELDS = {"overdraft", "pass"}
# Workloads use one name for different operations, so each has a method of its own.
_ALIASES = {
    "read_all": "read", "balances": "read", "rows": "read", "add_row": "add",
    "publish": "write", "fenced_write": "write", "insert_if_absent": "insert",
}  # fmt: skip
_BUGS = (
    ArithmeticError, AssertionError, AttributeError, ImportError, LookupError, NameError,
    NotImplementedError, RecursionError, SyntaxError, SystemExit, TypeError, ValueError,
)  # fmt: skip

# Only `serve` sets it, because a worker that imports this file may have replaced its standard output.
_answers: BinaryIO | None = None
_output_lock = threading.Lock()
_loop_lock = threading.Lock()
_logged: set[tuple[str, type]] = set()
_missing_awaits: list[str] = []


class _NoEffect(Exception):
    """An error inside `no_effect`."""


class _Worker:
    """Runs the operations of one client in a thread, until one of them exceeds its deadline."""

    def __init__(self, factory: type[Client], greeting: dict[str, Any], *, reconnects: bool) -> None:
        self.factory, self.greeting = factory, greeting
        self.reconnects = reconnects
        self.is_probe = greeting.get("keep") is True and not reconnects
        self.process = greeting.get("process")
        self.limit: float = greeting["op_timeout_ms"] * 0.9 / 1000
        self.reads = {*_READS, *greeting.get("read_only", ())}
        self.client: Client | None = None
        self.uses_locks = False
        self.abandoned: list[threading.Thread] = []
        self.requests: queue.SimpleQueue[dict[str, Any] | None] = queue.SimpleQueue()
        # Guards the next six fields, so that an operation never starts after its `fail`.
        self.lock = threading.Lock()
        self.pending: int | None = None
        self.f = ""
        self.deadline = 0.0
        self.may_have_effect = False
        self.expired = False
        # Whether `client` has connected, and outlives errors and this worker.
        self.is_kept = False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def successor(self) -> _Worker:
        """Returns the worker for the next operation, after this one has expired."""
        worker = _Worker(self.factory, self.greeting, reconnects=self.reconnects)
        if self.keeps_client():
            worker.abandoned = [*self.abandoned, self.thread]
        if self.is_kept:
            worker.client, worker.is_kept = self.client, True
        return worker

    def keeps_client(self) -> bool:
        # Only a new connection is certain to hold no lock.
        return (self.reconnects or self.is_probe) and not self.uses_locks

    def submit(self, request: dict[str, Any]) -> None:
        self.abandoned = [thread for thread in self.abandoned if thread.is_alive()]
        if len(self.abandoned) >= _MAX_ABANDONED:
            error = f"not started, because {_MAX_ABANDONED} earlier calls have not returned"
            _send(_encode({"id": request["id"], "type": "fail", "error": error}))
            return
        self.process = request.get("process", self.greeting.get("process"))
        self.uses_locks |= request["f"] == "acquire"
        with self.lock:
            self.pending, self.may_have_effect = request["id"], False
            self.f = request["f"]
            self.deadline = time.monotonic() + self.limit
        self.requests.put(request)

    def expire_if_late(self) -> None:
        with self.lock:
            # Stormglass pauses lock holders, and only it knows for how long.
            if self.pending is None or self.uses_locks or time.monotonic() < self.deadline:
                return
            outcome = "info" if self.may_have_effect else "fail"
            line = _encode({"id": self.pending, "type": outcome, "error": "timeout"})
            self.report_call({"event": "running", "id": self.pending, "f": self.f})
            self.pending, self.expired = None, True
        self.requests.put(None)
        _send(line)

    def report_call(self, notice: dict[str, Any]) -> None:
        """Says what becomes of a call that has timed out in a kept object."""
        if self.reconnects and self.is_kept and self.greeting.get("open_calls"):
            _send(_encode(notice))

    def run(self) -> None:
        while request := self.requests.get():
            line, keep_connection = self.perform(request["id"], request["f"], request["value"])
            with self.lock:
                if self.expired:
                    self.report_call({"event": "returned", "id": request["id"]})
                    break
                self.pending = None
            _send(line)
            if not keep_connection:
                self.disconnect()
        self.disconnect()

    def stop(self) -> None:
        """Waits for every call, and closes the client even if it was kept."""
        self.requests.put(None)
        for thread in (self.thread, *self.abandoned):
            thread.join()
        self.is_kept = False
        self.disconnect()

    def disconnect(self) -> None:
        if self.is_kept:
            return
        client, self.client = self.client, None
        if client:
            try:
                _resolve(client.close(), self.limit)
            except Exception as error:  # noqa: BLE001
                # A broken or half-open connection may fail to close.
                self.report_assertion(error)

    def report_assertion(self, error: BaseException) -> str | None:
        """Returns the error for the history, if this is an assertion of your own."""
        if self.is_probe:
            # The client was not written to be used after an error, so its assertions prove nothing.
            return "assertion failed" if _assertion(error) else None
        return _report_assertion(error, process=self.process, late=self.expired)

    def perform(self, number: int, f: str, value: Any) -> tuple[str, bool]:
        """Returns the answer, and whether the connection can be used again."""
        connected = False
        limit = None if self.uses_locks else self.limit
        try:
            name, arguments = _call_of(f, value)
            method = getattr(self.factory, name)
            if self.client is None:
                self.client = self.factory(self.greeting)
                _resolve(self.client.connect(), limit)
            connected = True
            only_reads = f in self.reads or f == "txn" and _only_reads(value)
            with self.lock:
                if self.expired:
                    return "", False
                self.may_have_effect = not only_reads
                self.is_kept = self.keeps_client()
            result = _resolve(method(self.client, *arguments), limit)
            if _missing_awaits:
                raise TypeError(_missing_awaits[0])
            return self.answer(number, "ok", _answer_of(name, value, result, only_reads)), True
        except Contention as error:
            return self.answer(number, "fail", {"error": str(error), "contention": True}), connected
        except Fail as error:
            return self.answer(number, "fail", {"error": str(error)}), connected
        except BaseException as error:  # noqa: BLE001
            # The cancellation of an `async` method must not count as a definite error.
            self.expire_if_late()
            if (f, type(error)) not in _logged:
                _logged.add((f, type(error)))
                traceback.print_exc()
            outcome, reason = self.classify(error)
            # Closing the connection could release a lock that the history shows as held.
            keep_connection = connected and self.uses_locks and outcome == "fail"
            return self.answer(number, outcome, {"error": reason}), keep_connection

    def classify(self, error: BaseException) -> tuple[str, str]:
        if reason := self.report_assertion(error):
            return "info" if self.may_have_effect and not isinstance(error, _NoEffect) else "fail", reason
        if _is_bug(error):
            return "info", _mistake(error)
        if not self.may_have_effect or isinstance(error, _NoEffect):
            return "fail", _describe(error)
        try:
            definite = self.client and _resolve(self.client.is_definite(error), self.limit)
        except Exception as bug:  # noqa: BLE001
            return "info", _mistake(bug)
        return "fail" if definite else "info", _describe(error)

    def answer(self, number: int, outcome: str, fields: dict[str, Any]) -> str:
        if self.client and isinstance(self.client.node, str):
            fields["node"] = self.client.node
        return _encode({"id": number, "type": outcome, **fields})


def _connect(address: str) -> socket.socket:
    host, _, port = address.rpartition(":")
    # Stormglass delays its answers on purpose, so no default timeout may apply.
    return socket.create_connection((host.strip("[]"), int(port)), timeout=None)


def _report(connection: socket.socket, line: str) -> None:
    connection.sendall(f"{line}\n".encode())
    with connection.makefile("rb") as answers:
        if answers.readline() != b"ok\n":
            raise ConnectionError(f"Stormglass did not confirm `{line}`")


def _notice(event: str, message: str, file: str, line: int) -> dict[str, Any]:
    message = _valid_text(message[:_MAX_MESSAGE])
    return {"event": event, "message": message, "file": _valid_text(os.path.basename(file)), "line": line}


def _assertion(error: BaseException | None) -> dict[str, Any] | None:
    """Returns the notice for an assertion that has failed in your own file."""
    if isinstance(error, _NoEffect):
        return _assertion(error.__cause__)
    # A task group wraps the errors of its tasks.
    if type(error).__name__ in ("ExceptionGroup", "BaseExceptionGroup"):
        return next(filter(None, map(_assertion, getattr(error, "exceptions", ()))), None)
    if not isinstance(error, AssertionError):
        return None
    # Test libraries mark the frames in which they assert for their caller.
    places = [
        (frame.f_code.co_filename, line)
        for frame, line in traceback.walk_tb(error.__traceback__)
        if "__unittest" not in frame.f_globals and "__tracebackhide__" not in frame.f_locals
    ]
    if not places or _is_library(places[-1][0]) or places[-1][0] == __file__:
        return None
    return _notice("assertion", str(error) or linecache.getline(*places[-1]).strip(), *places[-1])


def _report_assertion(error: BaseException | None, **fields: object) -> str | None:
    notice = _assertion(error)
    if not notice:
        return None
    _send(_encode({**notice, **fields}))
    return f"assertion failed at {notice['file']}:{notice['line']}"


def _end_of_thread(previous_hook: Any, ending: Any) -> None:
    _report_assertion(ending.exc_value)
    previous_hook(ending)


def _end_of_task(loop: Any, context: dict[str, Any]) -> None:
    _report_assertion(context.get("exception"))
    loop.default_exception_handler(context)


def _enforce_deadlines(workers: dict[int, _Worker]) -> None:
    while True:
        time.sleep(0.01)
        for worker in workers.copy().values():
            worker.expire_if_late()


def _say_goodbye(number: int, worker: _Worker | None) -> None:
    if worker:
        worker.stop()
    _send(_encode({"id": number, "type": "ok"}))


def _operations(client: type[Client]) -> list[str]:
    own = (name for name in dir(client) if name[0] != "_" and not hasattr(Client, name))
    names = {name for name in own if callable(getattr(client, name))}
    aliases = {_ALIASES[name] for name in names if name in _ALIASES}
    return sorted(names | aliases | {name.replace("_", "-") for name in names})


def _only_reads(steps: Any) -> bool:
    return isinstance(steps, list) and all(isinstance(s, list) and s[:1] == ["r"] for s in steps)


def _has_placeholder(value: Any) -> bool:
    return isinstance(value, list) and len(value) == 2 and value[1] is None


def _call_of(f: str, value: Any) -> tuple[str, list[Any]]:
    """Returns the name of the method for a request, and its arguments."""
    name = f.replace("-", "_")
    if value is None:
        return {"read": "read_all", "add": "add_row"}.get(f, name), []
    if f == "read" and value == "rows":
        return "rows", []
    if f == "read" and isinstance(value, dict) and all(v is None for v in value.values()):
        return "balances", [list(value)]
    if isinstance(value, list) and f != "txn":
        if f in ("cas", "insert") and len(value) == 2 and isinstance(value[1], list):
            return f if f == "cas" else "insert_if_absent", [value[0], *value[1]]
        return name, value[:1] if _has_placeholder(value) else value
    if isinstance(value, dict) and f in _FIELDS and value.keys() - _IGNORED_FIELDS == set(_FIELDS[f]):
        return name, [value[field] for field in _FIELDS[f]]
    if f == "write" and isinstance(value, dict) and "token" in value:
        return "fenced_write", [value]
    return "publish" if f == "write" and isinstance(value, int) else name, [value]


def _answer_of(f: str, value: Any, result: Any, only_reads: bool) -> dict[str, Any]:
    """Returns the fields of the `ok` answer for what the method `f` returned."""
    if f in _CONDITIONAL and not (f in ("acquire", "renew") and isinstance(result, dict)):
        if result not in (True, False):
            raise TypeError(f"`{f}` must return True or False, not {result!r}")
        if not result:
            raise Contention(_CONDITIONAL[f])
        return {}
    if f in _UNCONDITIONAL and result is False:
        raise TypeError(f"`{f}` returned False; raise Fail if it had no effect")
    if f in _UNCONDITIONAL and result is True:
        return {}
    if f == "submit" and isinstance(value, int):
        # Libraries return an object for the job, which is not JSON.
        return {}
    if _has_placeholder(value):
        return {"value": [value[0], result]}
    return {"value": result} if result is not None or value is None or only_reads else {}


def _resolve(result: Any, limit: float | None) -> Any:
    """Waits for the result of an `async` method, and cancels it after `limit` seconds."""
    if not isinstance(result, Awaitable):
        return result
    # This is faster than asyncio.run_coroutine_threadsafe.
    done: queue.SimpleQueue[tuple[Any, BaseException | None]] = queue.SimpleQueue()
    tasks = []

    async def wait(value: Any) -> None:
        try:
            while isinstance(value, Awaitable):
                value = await value
            done.put((value, None))
        except BaseException as error:  # noqa: BLE001
            done.put((None, error))

    with _loop_lock:
        loop = _event_loop()
    loop.call_soon_threadsafe(lambda: tasks.append(loop.create_task(wait(result))))
    try:
        value, error = done.get(timeout=limit)
    except queue.Empty:
        loop.call_soon_threadsafe(lambda: tasks[0].cancel())
        raise TimeoutError from None
    if error is not None:
        raise error
    return value


@functools.cache
def _event_loop() -> Any:
    """Starts a loop that also runs between operations, as a driver's heartbeats need."""
    import asyncio  # Slow to import, and most clients do not need it.

    loop = asyncio.new_event_loop()
    loop.set_exception_handler(_end_of_task)
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


def _show_warning(message: Any, category: Any, filename: str, lineno: int, *_: Any, **__: Any) -> None:
    # A write without `await` would be `ok` without having been sent.
    if "was never awaited" in str(message) and not _is_library(filename) and filename != __file__:
        _missing_awaits.append(f"{message} ({os.path.basename(filename)}:{lineno})")
    sys.stderr.write(warnings.formatwarning(message, category, filename, lineno))


def _is_library(file: str) -> bool:
    return "-packages/" in file or file.startswith((os.path.dirname(os.__file__), "<frozen"))


def _frames(error: BaseException) -> list[tuple[str, int]]:
    return [(frame.f_code.co_filename, line) for frame, line in traceback.walk_tb(error.__traceback__)]


def _is_bug(error: BaseException) -> bool:
    # Drivers also raise these types when a connection breaks, so the place matters.
    is_suspect = isinstance(error, _BUGS) and type(error).__module__ == "builtins"
    return is_suspect and not _is_library(_frames(error)[-1][0])


def _mistake(error: BaseException) -> str:
    file, line = _frames(error)[-1]
    place = "" if file == __file__ else f" ({os.path.basename(file)}:{line})"
    return f"client mistake: {_describe(error)}{place}"


def _describe(error: BaseException) -> str:
    text = str(error) if isinstance(error, _NoEffect) else f"{type(error).__name__}: {error}"
    return _valid_text(text.removesuffix(": "))


def _valid_text(text: str) -> str:
    # Stormglass cannot parse a lone surrogate.
    return text.encode(errors="replace").decode()


def _to_json(value: Any) -> Any:
    if isinstance(value, (set, frozenset, Iterator)):
        return list(value)
    # SQL drivers return sums as Decimal.
    if hasattr(value, "__int__") and int(value) == value:
        return int(value)
    raise TypeError(f"a result of type {type(value).__name__} is not JSON; convert it, as with int()")


_encode = json.JSONEncoder(default=_to_json, allow_nan=False, separators=(",", ":")).encode


def _send(line: str) -> None:
    if _answers:
        with _output_lock:
            _answers.write(line.encode() + b"\n")
            _answers.flush()
