"""Did a process crash? An exit on purpose is no crash, whatever the process prints."""

from collections.abc import Iterator

from oracle.harm import INVALID, NOT_RECOVERED, OUT_OF_REACH, UNKNOWN, Harm
from oracle.record import Event, Record

# A fault or the end of the run can kill a process between its line in the log and its crash.
RACE_SECONDS = 0.3


def harms(record: Record) -> Iterator[Harm]:
    crashes = record.all("crash")
    for crash in crashes:
        codes = [UNKNOWN]
        if record.plan.fails_on_log_errors:
            codes.append(INVALID)
        # A process that crashes again and again, or after the load, does not work again either.
        if crash["time"] > record.timeline.load_end or sum(other["role"] == crash["role"] for other in crashes) > 1:
            codes.append(NOT_RECOVERED)
        yield Harm(f"{crash['node']} crashed", tuple(codes), doubt_of(crash, record))
    if record.plan.fails_on_log_errors:
        for mistake in record.all("mistake"):
            yield Harm(f"{mistake['node']} logged a programming error", (INVALID,), doubt_of(mistake, record))


def doubt_of(event: Event, record: Record) -> str | None:
    kills = [fault.began for fault in record.timeline.faults if any(event["role"] in node for node in fault.nodes)]
    may_be_killed = event["role"] != "client" and any(0 <= kill - event["time"] < RACE_SECONDS for kill in kills)
    return OUT_OF_REACH if may_be_killed or event["time"] > record.timeline.end - RACE_SECONDS else None
