"""Stages one case, runs Stormglass on it, and compares its answer with the truth."""

import json
import shlex
import subprocess
import sys
import time
import traceback
from contextlib import ExitStack
from dataclasses import asdict, dataclass, field
from pathlib import Path

from oracle import record
from oracle.harm import Truth
from trial import HISTORY, RIGHT, Answer, grade, stop

from operators import audit, command, incidents, public_incidents
from operators.case import DIRECT, LOAD_SECONDS, Case
from operators.deployment import Deployment
from operators.independent_client import LOG
from operators.judge import Observation, is_served, judge
from operators.lab import TIED_TO_DRIVER, Lab, Process, StagingError, until

RUN_SECONDS = 150
LAST_PROBES_SECONDS = 0.6
INCIDENTS = incidents.DRAWN | public_incidents.STAGED
IMPORT_ROOT = Path(__file__).resolve().parents[1]


@dataclass
class Trial:
    case: Case
    folder: Path
    command: str = ""
    answer: Answer = field(default_factory=lambda: Answer(None, "the run did not start"))
    truth: Truth = field(default_factory=lambda: Truth(()))
    complaints: list[str] = field(default_factory=list)
    seconds: float = 0

    @property
    def grade(self) -> str:
        return grade(self.answer, self.truth)

    @property
    def is_right(self) -> bool:
        return self.grade == RIGHT and not self.complaints


def perform(program: Path, case: Case, folder: Path) -> Trial:
    began = time.monotonic()
    trial = Trial(case, folder)
    try:
        with ExitStack() as cleanup:
            stage(program, trial, Lab(folder, cleanup))
    except Exception as error:  # noqa: BLE001 - One case that cannot be staged must not end the others.
        (folder / "traceback.txt").write_text(traceback.format_exc())
        trial.answer = Answer(None, f"no answer, because the driver failed: {error!r}")
    trial.seconds = time.monotonic() - began
    return trial


def stage(program: Path, trial: Trial, lab: Lab) -> None:
    case = trial.case
    site = Deployment(case, lab)
    client = start_client(site, lab)
    words = [str(program), *command.arguments(site)]
    trial.command = shlex.join(words)
    run = start_stormglass(words, lab)
    until("the load", lambda: run.poll() is not None or has_load_begun(lab.folder))
    if has_load_begun(lab.folder):
        trial.truth = judge(observe(site, run, client))
    output = (lab.folder / "output.txt").read_text()
    results = json.loads((lab.folder / "results.json").read_text() or "{}")
    trial.answer = Answer(run.returncode, results.get("reason") or " ".join(output.split())[-400:], results)
    trial.complaints = audit.complaints(site, output)


def observe(site: Deployment, run: subprocess.Popen[bytes], client: Process) -> Observation:
    case = site.case
    history = site.store.lab.folder / HISTORY
    load = record.timeline(record.lines_of(history), 0).load
    time.sleep(max(0, load + case.begins - time.time()))
    INCIDENTS[case.incident](site)
    run.wait(RUN_SECONDS)
    # A run that ends early must not shorten the truth.
    load_end = max(load + LOAD_SECONDS, record.timeline(record.lines_of(history), 0).load_end)
    time.sleep(max(0, load_end - time.time()) + LAST_PROBES_SECONDS)
    if not client.is_running:
        raise StagingError("the independent client ended early")
    client.kill()
    return Observation(
        end=time.time(),
        probes=record.lines_of(client.folder / LOG),
        load=load,
        load_end=load_end,
        max_outage=case.max_outage,
        has_front=case.front != DIRECT,
        had_two_primaries=site.had_two_primaries,
    )


def start_client(site: Deployment, lab: Lab) -> Process:
    keys = site.store.probe_keys()
    if len(keys) < len(site.store.shards):
        raise StagingError("the independent client has no key on some shard")
    words = ["env", f"PYTHONPATH={IMPORT_ROOT}", sys.executable, "-Bm", "operators.independent_client"]
    client = lab.start("client", words, 0, json.dumps({"address": asdict(site.address), "keys": keys}))

    def is_served_everywhere() -> bool:
        served = filter(is_served, record.lines_of(client.folder / LOG))
        return len({(probe["key"], probe["connection"], probe["operation"]) for probe in served}) == 4 * len(keys)

    until("the independent client", is_served_everywhere)
    return client


def start_stormglass(words: list[str], lab: Lab) -> subprocess.Popen[bytes]:
    with (lab.folder / "results.json").open("w") as out, (lab.folder / "output.txt").open("w") as errors:
        run = subprocess.Popen(
            TIED_TO_DRIVER + words, cwd=lab.folder, stdin=subprocess.DEVNULL, stdout=out, stderr=errors
        )
    lab.cleanup.callback(stop, run)
    return run


def has_load_begun(folder: Path) -> bool:
    events = record.lines_of(folder / HISTORY) if (folder / HISTORY).exists() else []
    return any(event["f"] == "phase" and event["value"]["phase"] == "load" for event in events)
