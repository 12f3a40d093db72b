"""Each test writes a user's project, and runs pytest on it in another process."""

import contextlib
import os
import signal
import subprocess
import sys
import textwrap
from pathlib import Path
from xml.etree import ElementTree

import pytest

IMPORTS = """\
import asyncio, os, signal, threading, unittest
from pathlib import Path
import pytest
from client import ask
from pytest_stormglass import StormglassError
"""
CLIENT = """
import socket

def ask(storm, command="PING", timeout=30):
    server = storm.endpoint()
    with socket.create_connection((server.host, server.port), timeout) as connection:
        connection.sendall(command.encode() + b"\\r\\n")
        return connection.recv(1000).decode().strip()
"""
SERVER = f"""
[role.api]
command = "{sys.executable}"
args = ["{Path(__file__).with_name("server.py")}"]
port = 7000
"""
SETTINGS = """
[pytest]
asyncio_mode = auto
asyncio_default_fixture_loop_scope = function
addopts = --strict-markers --junitxml=junit.xml
filterwarnings = error
"""


class Project:
    def __init__(self, path):
        self.path = path
        self.python = sys.executable
        self.env = {**os.environ, "PROJECT_OF_TEST": str(path)}
        self.runner = None
        self.write("client.py", CLIENT)
        self.write("server.toml", SERVER)
        self.write("pytest.ini", SETTINGS)

    def write(self, name, text):
        (self.path / name).parent.mkdir(exist_ok=True)
        (self.path / name).write_text(text)

    def setting(self, *lines):
        self.write("pytest.ini", SETTINGS + "\n    ".join(["stormglass =", *lines]))

    def tests(self, source, name="test_it.py"):
        self.write(name, IMPORTS + textwrap.dedent(source))

    def start(self, *arguments):
        # A shell starts background jobs with SIGINT ignored.
        command = ["env", "--default-signal=INT", self.python, "-m", "pytest", *arguments]
        with (self.path / "output").open("w") as output:
            self.runner = subprocess.Popen(
                command, cwd=self.path, env=self.env, stdout=output, stderr=output, start_new_session=True
            )

    def run(self, *arguments):
        """Returns each test's result by its name without `test_`. `self.text` has the explanations."""
        self.start(*arguments)
        self.runner.wait()
        results = {}
        self.text = {}
        for case in ElementTree.parse(self.path / "junit.xml").iter("testcase"):
            name = case.get("name").removeprefix("test_")
            problems = [child for child in case if child.tag != "properties"]
            results.setdefault(name, []).extend(child.get("type") or child.tag for child in problems)
            self.text[name] = "".join(child.text or "" for child in problems)
        assert self.runner.returncode in (0, 1)
        return {name: "+".join(kinds) or "passed" for name, kinds in results.items()}

    def output(self):
        return (self.path / "output").read_text(errors="replace")

    def processes(self):
        """Returns the names of the project's processes by their ids."""
        found = {}
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                is_marked = f"PROJECT_OF_TEST={self.path}\0".encode() in (process / "environ").read_bytes()
                # Redis overwrites its environment with its title.
                if is_marked or (process / "cwd").readlink().is_relative_to(self.path / "runs"):
                    found[int(process.name)] = (process / "comm").read_text().strip()
        return found


@pytest.fixture
def project(tmp_path):
    project = Project(tmp_path)
    yield project
    left = project.processes()
    for pid in left:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    if project.runner:
        project.runner.wait()
        print(project.output())
    assert not left
