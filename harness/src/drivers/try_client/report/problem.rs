//! Everything that a trial can find, with its consequence and remedy.

use super::{Level, Problem};

pub(crate) static NO_HANDSHAKE: Problem = Problem {
    name: "no-handshake",
    level: Level::Error,
    reason: "The client did not complete the handshake.",
    remedy: "It must answer `hello` with `ok` and flush its output.",
};

pub(crate) static UNSUPPORTED: Problem = Problem {
    name: "unsupported",
    level: Level::Error,
    reason: "The client cannot run the workload.",
    remedy: "",
};

pub(crate) static WRONG_ANSWER: Problem = Problem {
    name: "wrong-answer",
    level: Level::Error,
    reason: "The answer is a client mistake, so no run can be valid.",
    remedy: "Correct what the answer above names; targets/helpers/README.md has the shapes.",
};

pub(crate) static BROKEN_RULE: Problem = Problem {
    name: "broken-rule",
    level: Level::Error,
    reason: "The client reported a violation, or failed an assertion without a fault, so runs would be invalid.",
    remedy: "The cause can be the rule, the client or the system.",
};

pub(crate) static ASSERTS_UNDER_FAULT: Problem = Problem {
    name: "asserts-under-fault",
    level: Level::Warning,
    reason: "An assertion failed during a fault or after a timeout, where runs only warn of it.",
    remedy: "If the rule must always hold, call the helper's `violation`. If a request failed, raise another \
        error.",
};

pub(crate) static INVALID_LINE: Problem = Problem {
    name: "invalid-line",
    level: Level::Error,
    reason: "The client wrote a line that answers no request.",
    remedy: "Write one answer for each request to standard output, and all other text to standard error.",
};

pub(crate) static EXITS: Problem = Problem {
    name: "exits",
    level: Level::Error,
    reason: "The client exited although no fault was injected.",
    remedy: "Its standard error is in client.log.",
};

pub(crate) static MISSING_WRITE: Problem = Problem {
    name: "missing-write",
    level: Level::Error,
    reason: "An acknowledged change never appeared in a read, so runs would be invalid.",
    remedy: "Check that the client commits, reads where it wrote, and answers with the number that it \
        wrote. If it does, the system lost the change.",
};

pub(crate) static INVENTED_VALUE: Problem = Problem {
    name: "invented-value",
    level: Level::Error,
    reason: "A key that was never written has a value, so runs would be invalid.",
    remedy: "Keep keys apart, and answer null for a missing one.",
};

pub(crate) static CAS_IGNORES_VALUE: Problem = Problem {
    name: "cas-ignores-value",
    level: Level::Error,
    reason: "It succeeded although the register held another value, so runs would be invalid.",
    remedy: "Answer `fail` if the system reports that nothing was changed.",
};

pub(crate) static TWO_HOLDERS: Problem = Problem {
    name: "two-holders",
    level: Level::Error,
    reason: "It succeeded while another client held the lock, so runs would be invalid.",
    remedy: "Answer `fail` with the error `held` if the library did not get the lock.",
};

pub(crate) static FALSE_FAILURE: Problem = Problem {
    name: "false-failure",
    level: Level::Error,
    reason: "The client answered `fail`, but the operation took effect. A correct system would be \
        reported as invalid.",
    remedy: "Answer `info` for each timeout or connection error after the request was sent, and do not \
        send it again.",
};

pub(crate) static EARLY_OK: Problem = Problem {
    name: "early-ok",
    level: Level::Error,
    reason: "The client answered `ok` although no server could answer. A correct system would be blamed \
        for lost changes.",
    remedy: "Wait for the acknowledgement, and do not ignore errors.",
};

pub(crate) static ERROR_IS_EMPTY: Problem = Problem {
    name: "error-is-empty",
    level: Level::Error,
    reason: "No server could answer, and the client reported existing data as missing. A correct system \
        would be reported as invalid.",
    remedy: "Answer `fail` if a read has an error.",
};

pub(crate) static APPLIED_TWICE: Problem = Problem {
    name: "applied-twice",
    level: Level::Error,
    reason: "The operation took effect more than once. A correct system would be reported as invalid.",
    remedy: "Turn off the library's retries.",
};

pub(crate) static NO_RECONNECT: Problem = Problem {
    name: "no-reconnect",
    level: Level::Error,
    reason: "An old client keeps failing while a new one works. A correct system would be reported as not \
        recovered.",
    remedy: "Connect again after each connection error.",
};

pub(crate) static GENERATOR_FAILS: Problem =
    Problem { name: "generator-fails", level: Level::Error, reason: "The workload cannot run.", remedy: "" };

pub(crate) static UNFINISHED: Problem = Problem {
    name: "unfinished",
    level: Level::Unknown,
    reason: "The set-up or the final phase of the workload did not end in time.",
    remedy: "Raise --recovery-limit.",
};

pub(crate) static NEVER_OK: Problem = Problem {
    name: "never-ok",
    level: Level::Unknown,
    reason: "It did not succeed although no fault was injected.",
    remedy: "See its error above. If the cluster needs more time, raise --recovery-limit.",
};

pub(crate) static REJECTED: Problem = Problem {
    name: "rejected",
    level: Level::Unknown,
    reason: "A checker rejects operations that ran one at a time without faults.",
    remedy: "The cause can be the client, the workload or the system.",
};

pub(crate) static UNAVAILABLE: Problem = Problem {
    name: "unavailable",
    level: Level::Unknown,
    reason: "The cluster did not serve a new client, so this test has no result.",
    remedy: "See server.log, or raise --recovery-limit.",
};

pub(crate) static NO_SERVER: Problem = Problem {
    name: "no-server",
    level: Level::Unknown,
    reason: "The client works while all servers are paused, so faults do not reach it.",
    remedy: "Use the addresses of the greeting, and turn off caches.",
};

pub(crate) static NO_TIMEOUT: Problem = Problem {
    name: "no-timeout",
    level: Level::Warning,
    reason: "The client did not answer, so a run records `info` and replaces it.",
    remedy: "Set its timeouts below `op_timeout_ms`, and limit its retries.",
};

pub(crate) static EXITS_ON_ERROR: Problem = Problem {
    name: "exits-on-error",
    level: Level::Warning,
    reason: "The program exited, so a run records `info` and starts it again.",
    remedy: "Catch the error, and answer `fail` or `info`.",
};

pub(crate) static READ_IS_INFO: Problem = Problem {
    name: "read-is-info",
    level: Level::Warning,
    reason: "An unsuccessful read is `info`, so a run replaces the client without need.",
    remedy: "Answer `fail`, because a read changes nothing.",
};

pub(crate) static REFUSAL_IS_INFO: Problem = Problem {
    name: "refusal-is-info",
    level: Level::Warning,
    reason: "A refused connection is `info`. Many such operations slow the check and can hide a \
        violation.",
    remedy: "Connect before sending, and answer `fail` if that does not work.",
};

pub(crate) static REJECTION_IS_INFO: Problem = Problem {
    name: "rejection-is-info",
    level: Level::Warning,
    reason: "The system had to reject this request, but the outcome is `info`, which can hide a \
        violation.",
    remedy: "Answer `fail` before the operation timeout.",
};

pub(crate) static NOT_HELD: Problem = Problem {
    name: "not-held",
    level: Level::Warning,
    reason: "Another client held the lock, but the error does not say so. A run counts that as an outage.",
    remedy: "Begin the error with `held`.",
};

pub(crate) static UNMARKED_BODY: Problem = Problem {
    name: "unmarked-body",
    level: Level::Warning,
    reason: "The server ends a response only by closing the connection. A number that a crash cuts short \
        then looks like another value.",
    remedy: "Send `Content-Length` or chunks.",
};

pub(crate) static UNPROVEN_FAILURE: Problem = Problem {
    name: "unproven-failure",
    level: Level::Note,
    reason: "No effect of this `fail` was seen.",
    remedy: "It is right only if the client had not sent the change or its commit.",
};

pub(crate) static UNPROVEN_OK: Problem = Problem {
    name: "unproven-ok",
    level: Level::Note,
    reason: "The client answered `ok` although no server could answer.",
    remedy: "That is right only if the operation needs no server.",
};

pub(crate) static RETRIES: Problem = Problem {
    name: "retries",
    level: Level::Note,
    reason: "It succeeded, so the client may have sent it again.",
    remedy: "That is right only if the system ignores the duplicate, or the first attempt was not \
        committed.",
};

pub(crate) static NOT_REPEATABLE: Problem = Problem {
    name: "not-repeatable",
    level: Level::Note,
    reason: "This operation no longer succeeds, so it is not tested under faults.",
    remedy: "",
};

pub(crate) static NOT_ASKED: Problem = Problem {
    name: "not-asked",
    level: Level::Note,
    reason: "The request was not sent, because the client had not answered `hello`.",
    remedy: "If it was waiting for its node, that is right. If it starts slowly, raise --op-timeout.",
};

pub(crate) static USED_CLUSTER: Problem = Problem {
    name: "used-cluster",
    level: Level::Note,
    reason: "The checkers reject these answers, but an earlier workload may have written the same keys.",
    remedy: "To test this workload on a new cluster, name it with --workload.",
};

pub(crate) static UNDECIDED: Problem = Problem {
    name: "undecided",
    level: Level::Note,
    reason: "A checker has no verdict on these few operations.",
    remedy: "If the cause is not the short history, runs will be unknown too.",
};

pub(crate) static LEFT_OUT: Problem =
    Problem { name: "left-out", level: Level::Note, reason: "", remedy: "" };

pub(crate) static SCENARIO_GAP: Problem = Problem {
    name: "scenario-gap",
    level: Level::Error,
    reason: "No run of this scenario can be valid.",
    remedy: "",
};

pub(crate) static PAGE_LIMIT: Problem = Problem {
    name: "page-limit",
    level: Level::Error,
    reason: "A read of the set stopped growing, so runs would report lost elements.",
    remedy: "The list probably has a page limit. Read all its pages; an HTTP target does so with `next`.",
};

pub(crate) static BROKEN_MEMBERSHIP: Problem = Problem {
    name: "broken-membership",
    level: Level::Error,
    reason: "A member could not be replaced, so runs with membership faults would fail.",
    remedy: "Correct [membership], and start a server for which `node.joins` is true as a new member.",
};

pub(crate) static REFUSED_CHANGE: Problem = Problem {
    name: "refused-change",
    level: Level::Error,
    reason: "The command `remove` failed each time, so runs with membership faults would have no verdict.",
    remedy: "Correct the command. If the cluster needs more members, raise --nodes.",
};
