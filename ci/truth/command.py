"""Turns a case into the flags of `stormglass run`, and into a schedule file."""

import json
from pathlib import Path

from case import Case, Fault, Step

RESET_SHARE = 0.2
VERSIONS = "1,2,1"


def flags(case: Case, folder: Path) -> list[str]:
    words = [f"--seed={case.seed}", f"--workload={case.workload}"]
    words += [f"--concurrency={case.clients}", "--op-timeout=3s"]
    words += [f"--time-limit={case.time_limit:g}s", f"--recovery-limit={case.recovery_limit:g}s"]
    if case.promise:
        words.append(f"--opt=promise={case.promise}")
    if case.rate is not None:
        words.append(f"--rate={case.rate}")
    if case.is_exclusive:
        words.append("--opt=exclusive=true")
    if case.deadline:
        words.append(f"--opt=deadline={case.deadline:g}s")
    if case.fails_on_log_errors:
        words.append("--fail-on-log-errors")
    return words + limit_flags(case) + fault_flags(case, folder)


def limit_flags(case: Case) -> list[str]:
    words = []
    if case.max_outage:
        words.append(f"--max-outage={case.max_outage:g}s")
    if case.max_p99:
        words.append(f"--max-latency=p99={case.max_p99 * 1000:g}ms")
    # A user who gives this flag expects to hear that the chosen faults did not test it.
    if any(fault.role == case.serves_without for fault in case.faults):
        words.append(f"--serves-without={case.serves_without}")
    return words


def fault_flags(case: Case, folder: Path) -> list[str]:
    words = [f"--opt=version={VERSIONS}"] if case.has_upgrade() else []
    if case.steps:
        steps = [scheduled(case, index, step) for index, step in enumerate(case.steps)]
        (folder / "schedule.json").write_text(json.dumps({"format": 1, "steps": steps}, indent=1))
        return [*words, "--schedule=schedule.json"]
    if not case.faults:
        return ["--faults=none"]
    words.append(f"--faults={','.join(map(entry, case.faults))}")
    words.append(f"--fault-interval={case.fault_seconds:g}s")
    if not case.faults_overlap:
        words.append("--max-faults=1")
    if case.waits_for_job:
        # A job can only be doubled after it has been done once.
        words.append("--when=job-end" if case.flaw and case.flaw.symptom == "doubles" else "--when=job")
    return words


def entry(fault: Fault) -> str:
    match fault.kind:
        case "partition":
            return f"partition@{fault.role}+queue"
        case "reset":
            return f"network:reset={RESET_SHARE:.0%}@{fault.role}"
        case "half-open":
            return "network:half-open=100%@clients+api"
        case "restart" | "upgrade":
            return f"rolling:{fault}"
    return str(fault)


def scheduled(case: Case, index: int, step: Step) -> dict[str, object]:
    kind = step.fault.kind
    role = step.fault.role
    node = f"{role}-{step.number}"
    fault: dict[str, object] = {"class": kind, "aim": "one", "nodes": [node]}
    match kind:
        case "terminate":
            fault["grace_ms"] = 2000
        case "partition":
            fault = {"class": kind, "kind": "custom", "grudge": {node: ["queue-1"], "queue-1": [node]}}
        case "reset":
            fault |= {"class": "network", "kind": kind, "conditions": {"loss": {"burst": 1.0, "share": RESET_SHARE}}}
        case "restart" | "upgrade":
            nodes = [f"{role}-{number + 1}" for number in range(case.counts()[role])]
            stage = sum(earlier.fault.kind == "upgrade" for earlier in case.steps[:index])
            fault = {"class": "rolling", "kind": kind, "nodes": nodes, "stage": stage}
    at_ms = round(step.at_seconds * 1000)
    for_ms = round(step.for_seconds * 1000)
    return {"id": index, "at_ms": at_ms, "for_ms": for_ms, "fault": fault}
