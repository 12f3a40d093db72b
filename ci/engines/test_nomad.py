"""Runs ci/pipelines/nomad-suite and its job on real Nomad agents, with the Docker driver."""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from engine import REPOSITORY, SCRATCH, run, run_tests, wait_for
from image import load_image
from nomad_agents import (
    VOLUME,
    api,
    await_client,
    node,
    start_agent,
    start_cluster,
    token,
)

PIPELINES = REPOSITORY / "ci/pipelines"
IMAGE = "stormglass:test"
CLIENTS = ("first", "second")
BUG = "raft.leader-reads-locally"
FAULTY = "raft-kv --nodes 3 --faults partition:primaries --fault-interval 2s --time-limit 12s --rate 100"
QUIET = "raft-kv --nodes 1 --faults none --rate 100 --time-limit"
SUITES = {"bug": f"{FAULTY} --bug {BUG}", "correct": FAULTY, "short": f"{QUIET} 3s", "endless": f"{QUIET} 20m"}
RUNS = 6
SUITE = """
title = "Nomad"

[[case]]
name = "the store's reads"
run = "{arguments}"
expect = "valid"
runs = {runs}
"""


class User:
    """Runs the script as a user with the documented permissions."""

    def __init__(self) -> None:
        self.home = Path(tempfile.mkdtemp(dir=SCRATCH))
        self.volume = VOLUME / self.home.name
        self.token = token()

    def start(self, suite: str, *flags: str, **environment: str) -> None:
        command = [sys.executable, str(SCRATCH / "nomad-suite"), f"/suites/{suite}.toml", f"--image={IMAGE}"]
        command += ["--shards=2", "--cpu=3000", "--memory=1024", f"--name={self.home.name}", *flags]
        environment = {**os.environ, "NOMAD_TOKEN": self.token, **environment}
        with (self.home / "output").open("w") as output:
            self.script = subprocess.Popen(command, cwd=self.home, env=environment, stdout=output, stderr=output)

    def output(self) -> str:
        return (self.home / "output").read_text()

    def await_output(self, text: str) -> None:
        wait_for(text, lambda: text in self.output() or self.script.poll() is not None)
        assert text in self.output(), self.output()

    def await_first_run(self) -> None:
        self.await_output("shards:")
        wait_for("a finished run", lambda: any(path.read_text() for path in self.volume.rglob("journal.jsonl")))

    def expect(self, code: int, *texts: str) -> None:
        try:
            self.script.wait(600)
        except subprocess.TimeoutExpired:
            self.script.terminate()
        assert self.script.returncode == code, f"exit code {self.script.returncode}:\n{self.output()}"
        assert all(text in self.output() for text in texts), f"expected {texts}:\n{self.output()}"
        assert self.token not in self.output()
        wait_for(f"the jobs to end:\n{self.output()}", lambda: all(job["Status"] == "dead" for job in api("jobs")), 30)

    def results(self) -> Path:
        return self.home / self.output().split("downloaded to ")[1].splitlines()[0]

    def runs(self) -> Any:
        return json.loads((self.results() / "results.json").read_text())["cases"][0]["runs"]

    def seeds(self) -> set[int]:
        return {each["seed"] for each in self.runs()}

    def job_with(self, setting: str) -> str:
        job = (PIPELINES / "nomad.hcl").read_text().replace('job "stormglass" {', f'job "stormglass" {{\n{setting}')
        (self.home / "job.hcl").write_text(job)
        return "--job=job.hcl"


def drain_in_the_middle(user: User) -> None:
    user.await_first_run()
    try:
        for name in CLIENTS:
            run("nomad", "node", "drain", "-enable", "-force", "-detach", "-yes", node(name)["ID"])
        user.await_output("no eligible client")
    finally:
        for name in CLIENTS:
            run("nomad", "node", "drain", "-disable", "-yes", node(name)["ID"])


def a_seeded_bug_is_reported_after_a_forced_drain(user: User) -> None:
    user.start("bug", "--campaign=drained")
    drain_in_the_middle(user)
    user.expect(1, "shards: 2 finished")
    assert len(user.seeds()) == len(user.runs()) == RUNS
    assert any("stale-read" in each["anomalies"] for each in user.runs()), user.runs()
    assert "stale-read" in (user.results() / "junit.xml").read_text()
    assert list(user.results().rglob("report.html"))
    # One attempt per shard before the drain and one after it: a violation is not retried.
    assert len(list(user.volume.glob("drained/attempts/*/attempts/*"))) == 4, user.output()
    assert "failed on" not in user.output(), user.output()

    found = user.runs()
    user.start("bug", "--campaign=drained")
    user.expect(1)
    assert user.runs() == found


def the_same_suite_without_the_bug_is_green_after_a_forced_drain(user: User) -> None:
    user.start("correct", "--campaign=drained")
    drain_in_the_middle(user)
    user.expect(0)
    assert [each["exit_code"] for each in user.runs()] == [0] * RUNS


def a_second_night_runs_new_seeds_and_extends_the_trend(user: User) -> None:
    seeds: set[int] = set()
    for night in (1, 2):
        # Only two shards fit on the clients at a time.
        user.start("short", "--shards=3", "--", "--runs=3", "--only", "the store's *")
        user.expect(0)
        seeds |= user.seeds()
        assert len(seeds) == 3 * night
        assert len((user.results() / "times.jsonl").read_text().splitlines()) == night


def a_killed_shard_is_rescheduled(user: User) -> None:
    user.start("short")
    user.await_first_run()
    run("docker", "kill", run("docker", "ps", "--quiet").split()[0])
    user.expect(0, "Exit Code: 137")
    assert len(user.seeds()) == RUNS


def the_shard_of_a_lost_client_is_replaced(user: User) -> None:
    user.start("short")
    user.await_output("2 running")
    allocation = next(each for each in api(f"node/{node('second')['ID']}/allocations") if is_running(each))
    agent = int((SCRATCH / "second/pid").read_text())
    os.kill(agent, signal.SIGSTOP)
    try:
        run("docker", "kill", f"stormglass-{allocation['ID']}")
        user.expect(0)
        assert len(user.seeds()) == RUNS
    finally:
        os.kill(agent, signal.SIGCONT)
        await_client("second")


def a_campaign_survives_an_outage_of_the_server(user: User) -> None:
    user.start("short")
    user.await_first_run()
    server = int((SCRATCH / "first/pid").read_text())
    os.kill(server, signal.SIGSTOP)
    try:
        user.await_output("retrying after")
    finally:
        os.kill(server, signal.SIGCONT)
    user.expect(0)
    assert len(user.seeds()) == RUNS


def is_running(allocation: Any) -> bool:
    return bool(allocation["ClientStatus"] == "running" and allocation["DesiredStatus"] == "run")


def ctrl_c_stops_the_jobs_and_the_campaign_can_continue(user: User) -> None:
    user.start("short", "--campaign=stopped")
    user.await_first_run()
    user.script.send_signal(signal.SIGINT)
    user.expect(130, "--campaign stopped")
    assert not run("docker", "ps", "--quiet")
    user.start("short", "--campaign=stopped", "--", "--runs=2")
    user.expect(254, "plan", "downloaded to")
    run("docker", "tag", IMAGE, "stormglass:other")
    user.start("short", "--campaign=stopped", "--image=stormglass:other")
    user.expect(254, f"began with {IMAGE}")
    user.start("short", "--campaign=stopped")
    user.expect(0)
    assert len(user.seeds()) == RUNS


def a_missed_deadline_is_unknown(user: User) -> None:
    user.start("endless", "--deadline=8s")
    user.expect(2, "the deadline has passed")
    assert "<error" in (user.results() / "junit.xml").read_text()


def bad_arguments_are_refused(user: User) -> None:
    for flags, text in {
        "--shards=0": "positive",
        "--shards=1001": "at most 1000",
        "--deadline=soon": "such as 90s",
        "--campaign=a/b": "letters",
        "--image=stormglass": "version tag",
        "--jobs=2": "after `--`",
        "--job=absent.hcl": "--job",
        "--out=output": "another --out",
        "-- --out=elsewhere": "conflicts",
        "-- --only=${name}": "would expand",
        "-- --no-such-flag": "--no-such-flag",
    }.items():
        user.start("short", *flags.split())
        user.expect(254, text)
    user.start("absent")
    user.expect(254, "cannot run /suites/absent.toml")
    user.start("short", "--image=tools:test")
    user.expect(254, "the image needs")


def a_missing_command_or_agent_has_a_remedy(user: User) -> None:
    user.start("short", PATH=str(user.home))
    user.expect(254, "cannot find `nomad`")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        user.start("short", NOMAD_ADDR=f"http://127.0.0.1:{closed.getsockname()[1]}")
        user.expect(255, "set NOMAD_ADDR")
    user.start("short", NOMAD_NAMESPACE="absent", NOMAD_TOKEN=os.environ["NOMAD_TOKEN"])
    user.expect(254, "create the namespace")


def a_missing_permission_has_a_remedy(user: User) -> None:
    needed = ("list-jobs", "read-job", "submit-job", "dispatch-job", "read-fs", "mount-readwrite")
    for secret in ["", *(token(without=capability) for capability in needed)]:
        user.start("short", NOMAD_TOKEN=secret)
        user.expect(254, "set NOMAD_TOKEN")
        assert "shards:" not in user.output()


def a_missing_or_unshared_volume_has_a_remedy(user: User) -> None:
    for volume, text in {"absent": "add a writable `host_volume`", "unshared": "the volume is not shared"}.items():
        user.start("endless", f"--volume={volume}", NOMAD_TOKEN=os.environ["NOMAD_TOKEN"])
        user.expect(254, text)


def unsuitable_clients_have_a_remedy(user: User) -> None:
    start_agent("no-docker", pool="no-docker", driver="raw_exec")
    start_agent("unprivileged", pool="unprivileged", privileged=False)
    user.start("short", "--memory=100000", "--start-timeout=5s")
    user.expect(255, "lower --cpu or --memory")
    for pool, text in {"no-docker": "start Docker", "unprivileged": "allow_privileged = true"}.items():
        await_client(pool)
        user.start("short", user.job_with(f'node_pool = "{pool}"'))
        user.expect(254, text)


TESTS = (
    a_seeded_bug_is_reported_after_a_forced_drain,
    the_same_suite_without_the_bug_is_green_after_a_forced_drain,
    a_second_night_runs_new_seeds_and_extends_the_trend,
    a_killed_shard_is_rescheduled,
    ctrl_c_stops_the_jobs_and_the_campaign_can_continue,
    a_missed_deadline_is_unknown,
    bad_arguments_are_refused,
    a_missing_command_or_agent_has_a_remedy,
    a_missing_permission_has_a_remedy,
    a_missing_or_unshared_volume_has_a_remedy,
    unsuitable_clients_have_a_remedy,
    the_shard_of_a_lost_client_is_replaced,
    a_campaign_survives_an_outage_of_the_server,
)


def import_in_docker(archive: Path) -> None:
    run("docker", "load", "--input", archive)


def load_images(program: Path) -> None:
    files = {"/usr/local/bin/stormglass": program}
    for name, arguments in SUITES.items():
        suite = files[f"/suites/{name}.toml"] = SCRATCH / f"{name}.toml"
        suite.write_text(SUITE.format(arguments=arguments, runs=RUNS))
    load_image(IMAGE, ["stormglass"], files, import_in_docker)
    load_image("tools:test", ["sh"], {}, import_in_docker)


def copy_script_and_job() -> None:
    shutil.copy(PIPELINES / "nomad-suite", SCRATCH)
    job = (PIPELINES / "nomad.hcl").read_text()
    # Docker 20.10 starts no privileged container if this machine lacks any capability.
    if not run("docker", "run", "--rm", "--privileged", IMAGE, "--version", code=None):
        print("privileged containers cannot start here; the job gets SYS_ADMIN and NET_ADMIN instead")
        job = job.replace("privileged = true", 'cap_add = ["sys_admin", "net_admin"]')
    (SCRATCH / "nomad.hcl").write_text(job)


if __name__ == "__main__":
    start_cluster()
    load_images(Path(sys.argv[1]))
    copy_script_and_job()
    sys.exit(run_tests(TESTS, User, sys.argv[2:]))
