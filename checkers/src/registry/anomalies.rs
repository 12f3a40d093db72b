//! The anomalies by name, with everything that an output says about each.
//!
//! A row has the title, summary, advice and picture. Its `Standing` says whether it ends a run early, and whether
//! final reads can undo it. Advice that is shared, or that depends on replicas or a disk, is in `advice.rs`.

use super::advice::{
    ATOMIC_UPDATES, Advice, CATCHING_UP, CAUSALITY, DECISIONS, DOUBLE_UPDATES, DROPPED_EVENTS, FAILED_WRITES,
    FENCING, FRESH_READS, GRANTS, ISOLATION, KEPT_JOBS, MISSED_UPDATES, ONE_LOG, ONE_ORDER, ORIGIN,
    OVERTAKING, POSITIONS, RESUMING, RETRIES, SAFE_WRITES, SERIALIZABLE, System, TERMINATION, TERMS,
    TIMESTAMPS, TOKENS, TRANSFERS, UNIQUE_VALUES, check,
};
use super::entry::Listed;
use crate::transactions::consistency::Anomaly;

/// What the rest of a run can change about an anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Standing {
    /// Whether no later event can undo or rename it, so that a run may end at once.
    pub is_final: bool,
    /// Whether a node shows it while it catches up, so that the final reads are worth repeating.
    pub may_be_lag: bool,
    /// Whether only final reads prove it, if its checker allows data to be missing for a while.
    pub needs_final_reads: bool,
}

const OPEN: Standing = Standing { is_final: false, may_be_lag: false, needs_final_reads: false };
const FINAL: Standing = Standing { is_final: true, ..OPEN };
/// Final, unless a wrapper lets replicas catch up during the final reads.
const FINAL_OR_LAG: Standing = Standing { may_be_lag: true, ..FINAL };
const LAG: Standing = Standing { may_be_lag: true, ..OPEN };
const MISSING: Standing = Standing { needs_final_reads: true, ..LAG };
const LATE: Standing = Standing { needs_final_reads: true, ..OPEN };

impl Standing {
    /// Returns the standing of an anomaly in evidence.
    pub fn of(reported: &str) -> Standing {
        AnomalyFacts::of(reported).map_or(OPEN, |facts| facts.standing)
    }
}

/// What a report draws for an anomaly. The checkers of commits, logs and watches have one picture for all of theirs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Picture {
    /// Only the operations.
    Operations,
    /// The sum of the updates, against the reads.
    Counter,
    /// What each replica holds.
    Replicas,
    /// What the transfers leave in each account, against the read.
    Balances,
    /// When each client held the lock.
    Locks,
    /// All lost elements.
    Losses,
    /// The attempts at one job.
    Job,
}

/// An anomaly, or a family of them.
#[derive(Clone, Copy, Debug)]
pub struct AnomalyFacts {
    listed: Listed,
    standing: Standing,
    /// It reads well before `on key k`.
    title: &'static str,
    advice: Advice,
    /// What a report draws.
    pub picture: Picture,
}

impl AnomalyFacts {
    /// Returns the facts of an anomaly in evidence, or `None` if no built-in checker reports it.
    pub fn of(reported: &str) -> Option<&'static AnomalyFacts> {
        let name = anomaly_name(reported);
        TABLE.iter().find(|row| row.listed.name == name).or_else(|| family(name))
    }

    /// Returns the title of an anomaly that has these facts. That of a family ends with the exact name.
    pub fn title(&self, reported: &str) -> String {
        match family(reported) {
            Some(_) => format!("{} ({reported})", self.title),
            None => self.title.to_owned(),
        }
    }

    /// Returns what the authors of `system` should look for, in words that follow `check`.
    pub fn advice(&self, system: System) -> &'static str {
        self.advice.fitting(system)
    }

    /// Returns whether the same mistakes usually lead to both anomalies.
    pub fn has_usual_cause_of(&self, other: &AnomalyFacts) -> bool {
        self.advice == other.advice
    }

    const fn shown_as(self, picture: Picture) -> Self {
        AnomalyFacts { picture, ..self }
    }
}

const fn anomaly(
    name: &'static str,
    standing: Standing,
    title: &'static str,
    summary: &'static str,
    advice: Advice,
) -> AnomalyFacts {
    AnomalyFacts { listed: Listed { name, summary }, standing, title, advice, picture: Picture::Operations }
}

/// The anomalies that checkers report, except for the kinds of cycles in [`Anomaly`].
pub const ANOMALIES: &[Listed] = &{
    let mut all = [TABLE[0].listed; TABLE.len()];
    let mut index = 0;
    while index < all.len() {
        all[index] = TABLE[index].listed;
        index += 1;
    }
    all
};

#[rustfmt::skip]
const TABLE: &[AnomalyFacts] = &[
    // Registers.
    anomaly("lost-write", OPEN, "Lost write",
        "an acknowledged write was lost", SAFE_WRITES),
    anomaly("stale-read", FINAL, "Stale read",
        "a read returned an outdated value", FRESH_READS),
    anomaly("lost-update", FINAL, "Lost update",
        "an update was lost", ATOMIC_UPDATES),
    anomaly("aborted-read", FINAL, "Read of a failed write",
        "a read returned the value of a failed write", FAILED_WRITES),
    anomaly("non-monotonic-read", FINAL, "Read went back to an older value",
        "a value reappeared after it was overwritten", FRESH_READS),
    anomaly("false-mismatch", FINAL, "Compare-and-set reported a false mismatch",
        "a cas reported another value while the register held the expected one",
        check("that a cas compares with the current value, and reports a conflict as another error")),
    anomaly("not-linearizable", FINAL, "Operations are not linearizable",
        "no order of the operations explains the results", ONE_ORDER),
    anomaly("not-k-atomic", OPEN, "Read was staler than allowed",
        "a read lagged behind more writes than allowed", FRESH_READS),
    anomaly("made-up", OPEN, "Read of a value that was never written",
        "a read returned a value that no client had begun to write", ORIGIN),
    anomaly("cycle", OPEN, "Cycle in the order of operations",
        "operations must each come before another, in a cycle", ONE_ORDER),
    anomaly("no-order", OPEN, "Operations have no valid order",
        "no order that respects each client's order explains the reads", ONE_ORDER),
    // Sets, queues, logs and streams.
    anomaly("lost", MISSING, "Acknowledged data was lost",
        "acknowledged data was lost", SAFE_WRITES).shown_as(Picture::Losses),
    anomaly("stale", LATE, "Acknowledged element was temporarily missing",
        "acknowledged data was temporarily missing", FRESH_READS),
    anomaly("duplicated", FINAL, "Duplicate element",
        "an element appeared twice", RETRIES),
    anomaly("never-sent", OPEN, "Delivery of a message that was never sent",
        "a message was received that no client had sent", ORIGIN),
    anomaly("unwritten-value", FINAL, "Read of a value that was never written",
        "a read returned a value that no client had written", ORIGIN),
    anomaly("unexpected-element", OPEN, "Element appeared without a successful add",
        "an element appeared that no client had added", ORIGIN),
    anomaly("unexpected-key", OPEN, "Read of an account that does not exist",
        "a read returned an account that does not exist", ORIGIN).shown_as(Picture::Balances),
    anomaly("unexpected-write", OPEN, "Write out of sequence",
        "a client wrote a value out of sequence", ORIGIN),
    anomaly("unseen", OPEN, "Acknowledged message was never delivered",
        "an acknowledged message was never delivered", POSITIONS),
    anomaly("gap", OPEN, "Watcher missed an event",
        "a watcher missed an event", DROPPED_EVENTS),
    anomaly("gap-after-resume", OPEN, "Resumed watcher missed an event",
        "a watcher missed an event when it resumed", RESUMING),
    anomaly("replayed", OPEN, "Watch received an event from before its start",
        "a watch received an event from before its start", RESUMING),
    anomaly("revived", OPEN, "Failed insert took effect",
        "a row appeared although its insert had failed", FAILED_WRITES),
    anomaly("out-of-order", OPEN, "Writes were seen out of order",
        "writes were observed out of order", OVERTAKING),
    anomaly("inconsistent-offsets", OPEN, "Two messages at one offset",
        "one log offset held two different messages", ONE_LOG),
    anomaly("precommitted-read", OPEN, "Read of an uncommitted message",
        "a message was read before it was committed", FAILED_WRITES),
    anomaly("aborted-event", OPEN, "Watcher received a failed write",
        "a watcher received a failed write", FAILED_WRITES),
    anomaly("incomparable", OPEN, "Two reads each lacked an element of the other",
        "two reads of a set each had an element that the other lacked", ONE_ORDER),
    anomaly("overtaken", OPEN, "Later element was visible before an earlier one",
        "a read had a later element of a set without an earlier one", CAUSALITY),
    anomaly("poll-skip", OPEN, "Consumer skipped a message",
        "a consumer passed over a message", POSITIONS),
    anomaly("int-poll-skip", OPEN, "Consumer skipped a message within one operation",
        "the polls of one operation passed over a message", POSITIONS),
    anomaly("nonmonotonic-poll", OPEN, "Consumer went back in the log",
        "a consumer received an earlier message after a later one", OVERTAKING),
    anomaly("int-nonmonotonic-poll", OPEN, "Consumer went back within one operation",
        "the polls of one operation went back in the log", OVERTAKING),
    anomaly("int-send-skip", OPEN, "Messages of one operation were not adjacent",
        "other messages lie between those of one operation", ISOLATION),
    anomaly("nonmonotonic-send", OPEN, "Messages of one producer were reordered",
        "a producer's later message has an earlier offset", OVERTAKING),
    anomaly("int-nonmonotonic-send", OPEN, "Messages of one operation were reordered",
        "a later message of one operation has an earlier offset", OVERTAKING),
    anomaly("group-skip", OPEN, "Consumer group skipped a message",
        "a consumer group passed over a message that it had not processed", POSITIONS),
    anomaly("processed-twice", OPEN, "Consumer group processed a message twice",
        "two committed transactions consumed the same message",
        check("that offsets commit with their transaction, and that a member which has lost its partition cannot \
               commit")),
    // Jobs.
    anomaly("lost-job", MISSING, "Acknowledged job was lost",
        "an acknowledged job was never finished", KEPT_JOBS).shown_as(Picture::Job),
    anomaly("stuck-job", MISSING, "Job was stuck",
        "an acknowledged job stayed in the broker or in a worker, and was never finished",
        check("that the job of a dead worker is delivered again, that its retries are not used up, and that the \
               job function cannot block forever")).shown_as(Picture::Job),
    anomaly("late-job", OPEN, "Job finished after its deadline", "a job was finished later than its deadline",
        check("the visibility timeout, the delay between retries, and whether the workers keep up with the \
               load")).shown_as(Picture::Job),
    // It becomes `concurrent-job` if the first attempt still reports its end.
    anomaly("job-ran-twice", OPEN, "Job ran twice", "a job was started twice, or had its effect twice",
        check("whether a job is submitted or delivered again after its work began, and that its idempotency key \
               is stored in one atomic step with its effect")).shown_as(Picture::Job),
    anomaly("concurrent-job", FINAL, "Two workers ran one job at once",
        "a job was started while another attempt at it was running",
        check("that the visibility timeout or the lock of a job outlasts the job, also if its worker is slow or \
               paused")).shown_as(Picture::Job),
    anomaly("unexpected-job", FINAL, "Job ran without a successful submission",
        "a job ran that no client had submitted, or whose submission had failed",
        check("that a submission is reported as failed only if the broker cannot have it, and that no job is \
               left from an earlier run")).shown_as(Picture::Job),
    // Scenarios.
    anomaly("request-race", OPEN, "Two concurrent requests left a wrong state",
        "two concurrent requests left a state that neither of their orders gives",
        check("that each request locks what it reads until it has written, as with SELECT FOR UPDATE, and writes \
               only the fields that it changes")),
    anomaly("both-succeeded", OPEN, "Two requests succeeded where only one may",
        "two concurrent requests both succeeded, although only one does serially",
        check("that the condition and the change are one atomic step: a conditional UPDATE, a row lock or a \
               unique index")),
    anomaly("partial-request", OPEN, "An interrupted request left a wrong state",
        "an interrupted request had only a part of its effect",
        check("that all changes of the request are in one transaction, or that a retry completes them")),
    anomaly("wrong-answer-under-fault", OPEN, "A read hid an error behind a wrong answer",
        "a read gave a wrong answer instead of an error",
        check("that the error of this call reaches the client, and is not replaced by an empty result")),
    anomaly("stuck-object", OPEN, "An object did not work again",
        "a request hung or kept failing on one object after a race or a fault",
        check("that locks are taken in one order, and that an error releases them and removes any marker")),
    anomaly("dropped-request", OPEN, "Two concurrent requests ended the server",
        "the server exited or closed the connection when two requests overlapped",
        check("the server's log for the error that ended the process")),
    // Counters, ids, values.
    anomaly("above-upper-bound", FINAL, "Counter was too high",
        "a counter was higher than its updates allow", DOUBLE_UPDATES).shown_as(Picture::Counter),
    anomaly("below-lower-bound", FINAL_OR_LAG, "Counter was too low",
        "a counter was lower than its updates allow", MISSED_UPDATES).shown_as(Picture::Counter),
    anomaly("impossible-sum", LAG, "Counter does not match its updates",
        "no combination of the updates gives a counter's final value",
        check("whether an update is applied twice, in part or not at all")),
    anomaly("wrong-echo", FINAL, "Echo differed from the request", "a server answered an echo with another value",
        check("that the server copies the value of each request into its answer")),
    anomaly("wrong-value", OPEN, "Read missed the latest write",
        "a read did not return the latest written value", FRESH_READS),
    anomaly("wrong-initial-value", OPEN, "Wrong initial value",
        "a read returned the wrong initial value", ORIGIN),
    anomaly("value-order", OPEN, "Values decreased in timestamp order",
        "values decreased in timestamp order", TIMESTAMPS),
    anomaly("timestamp-order", OPEN, "Rows were out of timestamp order",
        "rows were not in timestamp order", TIMESTAMPS),
    anomaly("broken-link", FINAL, "Operation missed its causal predecessor",
        "an operation did not follow its causal predecessor", CAUSALITY),
    anomaly("causal-reverse", OPEN, "Later write was visible without an earlier one",
        "a later write was seen without an earlier one", CAUSALITY),
    anomaly("g2", OPEN, "Write skew between two inserts",
        "two mutually exclusive inserts both committed", SERIALIZABLE),
    anomaly("long-fork", FINAL, "Two reads saw writes in opposite orders",
        "two reads saw two writes in opposite orders", CAUSALITY),
    // Accounts.
    anomaly("wrong-total", FINAL_OR_LAG, "Account balances do not add up",
        "money appeared or vanished", TRANSFERS).shown_as(Picture::Balances),
    anomaly("negative-value", LAG, "Overdrawn account", "an account was overdrawn",
        check("that a transfer checks the balance and withdraws in one atomic step")).shown_as(Picture::Balances),
    anomaly("nil-balance", LAG, "Missing account balance",
        "an account had no balance", TRANSFERS).shown_as(Picture::Balances),
    anomaly("wrong-final-balance", MISSING, "Final balance does not match the transfers",
        "a node ends with a balance that the transfers cannot have left", TRANSFERS).shown_as(Picture::Balances),
    anomaly("unexplained-balance", OPEN, "Balance does not match the transfers",
        "no combination of transfers explains a balance", TRANSFERS).shown_as(Picture::Balances),
    // Locks and leaders.
    anomaly("two-holders", FINAL, "Two clients held the same lock",
        "two clients held one lock", GRANTS).shown_as(Picture::Locks),
    anomaly("too-many-holders", OPEN, "Semaphore had too many holders",
        "more clients held a semaphore than it has permits", GRANTS).shown_as(Picture::Locks),
    anomaly("reader-with-writer", OPEN, "A reader and a writer held the same lock",
        "a reader and a writer held a read-write lock at once", GRANTS).shown_as(Picture::Locks),
    anomaly("held-twice", OPEN, "Non-reentrant lock was acquired twice",
        "a client acquired a non-reentrant lock that it already held",
        check("whether a request of the holder is granted instead of refused")).shown_as(Picture::Locks),
    anomaly("renewed-after-loss", OPEN, "Lost lock was renewed",
        "a client renewed a lock that another client had held in between",
        check("that a renewal verifies the owner of the lock")).shown_as(Picture::Locks),
    anomaly("deadlock", OPEN, "Deadlock", "clients waited indefinitely for a lock",
        check("that a lock expires when its holder stops, even directly after the grant")),
    anomaly("stale-token-accepted", FINAL, "Stale fencing token was accepted",
        "a write with a stale fencing token was accepted", FENCING).shown_as(Picture::Locks),
    anomaly("token-not-increasing", OPEN, "Fencing token decreased",
        "a fencing token was lower than an earlier one", TOKENS).shown_as(Picture::Locks),
    anomaly("token-reused", OPEN, "Fencing token was issued twice",
        "a fencing token was issued twice", TOKENS).shown_as(Picture::Locks),
    anomaly("unissued-token", OPEN, "Unknown fencing token was accepted",
        "a fencing token was accepted that was never issued", FENCING),
    anomaly("two-leaders", FINAL, "Two leaders in one term",
        "two nodes were leader in one term", TERMS),
    anomaly("term-decreased", OPEN, "A node's term decreased",
        "a node's term decreased", TERMS),
    // Replicas and commits.
    anomaly("diverged", MISSING, "Replicas hold different data",
        "replicas hold different data", CATCHING_UP).shown_as(Picture::Replicas),
    anomaly("lost-slots", OPEN, "Slots lost their keys",
        "a Redis Cluster lost keys on other slots than those of the workload",
        check("that a resharding migrates the keys of a slot before it assigns the slot, and that no shard was emptied")),
    anomaly("diverged-members", OPEN, "Members hold different data",
        "the members of a running etcd gave one key different revisions",
        check("that all members were restored from one snapshot; `etcdctl endpoint hashkv --cluster` compares them")),
    anomaly("disagreement", OPEN, "Two values for one revision",
        "one revision had two different values", ONE_LOG),
    anomaly("split-decision", FINAL, "Transaction both committed and aborted",
        "one participant committed and another aborted", DECISIONS),
    anomaly("decision-changed", FINAL, "Participant changed its decision",
        "a participant changed its decision", DECISIONS),
    anomaly("committed-despite-no", OPEN, "Commit despite a vote to abort",
        "a transaction committed although a participant voted no",
        check("that the coordinator commits only after every participant has voted yes")),
    anomaly("acknowledged-but-aborted", OPEN, "Acknowledged transaction was rolled back",
        "an acknowledged transaction was rolled back", DECISIONS),
    anomaly("refused-but-committed", OPEN, "Rejected transaction was committed",
        "a rejected transaction was committed",
        check("that the coordinator reports an abort only after it has recorded that decision")),
    anomaly("stuck-transaction", LAG, "Transaction undecided after the recovery",
        "a transaction was still undecided after the recovery", TERMINATION),
    // Service.
    anomaly("low-availability", OPEN, "Too few operations succeeded",
        "a smaller share of the operations succeeded than required",
        check("which errors the operations had, and under which faults")),
    anomaly("hung-operation", OPEN, "Operation hung", "an operation got no answer within its timeout",
        check("whether the server got the request, and whether the client library lost its answer")),
    anomaly("long-outage", OPEN, "Outage longer than its limit",
        "no change, or no read, succeeded for longer than --max-outage",
        check("how long it takes to detect the failure, to fail over, and for clients to reconnect")),
    anomaly("high-latency", OPEN, "Latency above its limit",
        "a percentile of the latencies was higher than --max-latency",
        check("when the slow operations occurred, and what they waited for")),
    anomaly("many-failures", OPEN, "More requests failed than the limit allows",
        "a larger share of the requests failed than --max-failures",
        check("which errors the requests had, and whether they all went to one server")),
    anomaly("lost-redundancy", OPEN, "The system is less redundant than before",
        "running servers ended a run with fewer spares, under --opt redundancy=required",
        check("what the line `state` names, and the log of each server that has not rejoined")),
    anomaly("stale-reader", OPEN, "The reader lagged longer than its limit",
        "a reader endpoint lacked a write for longer than --opt reader-lag",
        check("that each server behind the reader follows the primary, and that one that lags leaves the balancer")),
    anomaly("needs-optional-role", OPEN, "The service failed without an optional role",
        "the service stopped while only a role of --serves-without had a fault",
        check("that calls to that role have a short timeout, and that a request goes on when they fail")),
    // Sessions and isolation levels.
    anomaly("stale-own-write", OPEN, "Client missed its own write",
        "a client read a value that it had already overwritten", FRESH_READS),
    anomaly("stale-initial-read", OPEN, "Stale read of the initial value",
        "a read returned the initial value after its client had seen a write", FRESH_READS),
    anomaly("non-monotonic-write", OPEN, "Writes of one client were seen out of order",
        "a client's later write was visible without its earlier one", CAUSALITY),
    anomaly("write-before-read", OPEN, "Write was visible without the write that it followed",
        "a write was visible without a write that its client had read", CAUSALITY),
    anomaly("write-co-read", OPEN, "Read missed a causally earlier write",
        "a read returned a value that a causally earlier write had replaced", CAUSALITY),
    anomaly("write-co-init-read", OPEN, "Read missed all causally earlier writes",
        "a read returned the initial value despite a causally earlier write", CAUSALITY),
    anomaly("write-hb-init-read", OPEN, "Read missed all writes that happened before it",
        "a read returned the initial value despite a write that happened before it", CAUSALITY),
    anomaly("cyclic-co", OPEN, "Cycle in the causal order",
        "operations are causes of each other", CAUSALITY),
    anomaly("cyclic-hb", OPEN, "Cycle in a client's order of writes",
        "no order of the writes explains one client's reads", CAUSALITY),
    anomaly("cyclic-cf", OPEN, "Clients disagree about the order of writes",
        "clients saw the same writes in different orders", CAUSALITY),
    anomaly("split-append", OPEN, "Appends of one transaction were separated",
        "another append lies between two appends of one transaction", ISOLATION),
    anomaly("intermediate-read", OPEN, "Read of an intermediate write",
        "a transaction read a value that its writer then overwrote", ISOLATION),
    anomaly("fractured-read", OPEN, "Read saw only part of a transaction",
        "a transaction saw only some of another's writes", ISOLATION),
    anomaly("non-repeatable-read", OPEN, "Non-repeatable read",
        "a transaction read two different values of one key", ISOLATION),
    anomaly("no-order-of-writes", OPEN, "Writes have no valid order",
        "no order of the writes explains the reads", ISOLATION),
    // Transactions, as Elle names them.
    anomaly("write-skew", FINAL, "Write skew",
        "two transactions each overwrote a value that the other read", SERIALIZABLE),
    anomaly("incompatible-order", FINAL, "Two reads saw writes in different orders",
        "two reads saw writes in different orders", ONE_LOG),
    anomaly("dirty-update", OPEN, "Update of an aborted write",
        "a transaction built on an aborted write", FAILED_WRITES),
    anomaly("garbage-read", OPEN, "Read of a value that was never written",
        "a read returned a value that no client had written", ORIGIN),
    anomaly("duplicate-elements", FINAL, "Duplicate list element",
        "a list contained an element twice", RETRIES),
    anomaly("lost-append", OPEN, "Lost append",
        "an acknowledged write was lost", SAFE_WRITES),
    anomaly("internal", FINAL, "Transaction contradicted its own reads or writes",
        "a transaction did not see its own writes", ISOLATION),
    anomaly("future-read", OPEN, "Read of a value that was written later",
        "a client read a value before it was written", ORIGIN),
    anomaly("predicate-read-miss", OPEN, "Predicate read missed a row",
        "a predicate read did not return a row that matched", ISOLATION),
    anomaly("cyclic-versions", OPEN, "Versions have no valid order",
        "the versions of a key formed a cycle", ISOLATION),
    anomaly("cycle-search-incomplete", OPEN, "Incomplete search for cycles", "the search for cycles did not finish",
        check("whether a longer --check-limit or a shorter run lets the search finish")),
    anomaly("empty-transaction-graph", OPEN, "No dependencies between transactions",
        "no transaction depends on another, so nothing was checked",
        check("that the transactions share keys, and that their reads return what was written")),
    anomaly("duplicate-appends", OPEN, "Clients appended the same value twice",
        "clients appended the same value twice", UNIQUE_VALUES),
    anomaly("duplicate-writes", OPEN, "Clients wrote the same value twice",
        "clients wrote the same value twice", UNIQUE_VALUES),
];

/// Pairs of an alias and the name of its anomaly.
///
/// Evidence keeps the alias that its checker has always used, because programs match on it. Suites can
/// tell `never-added` from `unexpected`, so neither of them can become the name that covers both.
const ALIASES: &[(&str, &str)] = &[
    ("duplicate", "duplicated"),
    ("never-written", "unwritten-value"),
    ("never-added", "unexpected-element"),
    ("unexpected", "unexpected-element"),
];

/// Adya's phenomena, by the first prefix that matches. They are dependencies between committed transactions, which
/// later ones cannot remove.
#[rustfmt::skip]
const FAMILIES: &[AnomalyFacts] = &[
    anomaly("G0", FINAL, "Write cycle",
        "transactions overwrote each other's writes in a cycle", ISOLATION),
    anomaly("G1a", FINAL, "Read of an aborted write",
        "a transaction read an aborted write", FAILED_WRITES),
    anomaly("G1b", FINAL, "Read of an intermediate write",
        "a transaction read another's intermediate write", ISOLATION),
    anomaly("G1c", FINAL, "Circular information flow",
        "transactions depended on each other's writes in a cycle", ISOLATION),
    anomaly("G-single", FINAL, "Read skew",
        "a transaction saw only some of another's effects", ISOLATION),
    anomaly("G-nonadjacent", FINAL, "Transactions missed each other's writes",
        "transactions missed each other's writes", ISOLATION),
    anomaly("G2", FINAL, "Write skew",
        "transactions missed each other's writes", SERIALIZABLE),
];

const MISSED_WRITE: AnomalyFacts = anomaly(
    "",
    FINAL,
    "Transaction missed an earlier write",
    "a transaction missed a write that committed before it began",
    ISOLATION,
);
const OTHER_PHENOMENON: AnomalyFacts = anomaly("", FINAL, "Isolation violation", VIOLATED, ISOLATION);
const SOME_CYCLE: AnomalyFacts = anomaly("", OPEN, "Dependency cycle", VIOLATED, ISOLATION);
const VIOLATED: &str = "transactions violated their isolation level";

fn family(name: &str) -> Option<&'static AnomalyFacts> {
    let misses_write = ["G-single", "G2", "G-nonadjacent"].iter().any(|family| name.starts_with(family));
    // Such a cycle needs the order in time, so it is not a skew.
    if misses_write && (name.ends_with("-realtime") || name.ends_with("-process")) {
        return Some(&MISSED_WRITE);
    }
    FAMILIES.iter().find(|family| name.starts_with(family.listed.name)).or_else(|| {
        let other = if name.ends_with("-cycle-exists") { &SOME_CYCLE } else { &OTHER_PHENOMENON };
        Anomaly::by_name(name).filter(|_| TABLE.iter().all(|row| row.listed.name != name)).map(|_| other)
    })
}

/// Returns the name to show for an anomaly in evidence. Anything but an alias is returned unchanged.
pub fn anomaly_name(reported: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| *alias == reported).map_or(reported, |(_, name)| name)
}

/// Returns the aliases under which checkers report the named anomaly.
pub fn anomaly_aliases(name: &str) -> Vec<&'static str> {
    ALIASES.iter().filter(|(_, target)| *target == name).map(|(alias, _)| *alias).collect()
}

/// Returns whether `wanted`, given by a user, selects the `reported` anomaly. A name also selects its
/// aliases, but an alias only selects itself.
pub fn anomaly_matches(wanted: &str, reported: &str) -> bool {
    wanted == reported || wanted == anomaly_name(reported)
}

/// Returns a short lowercase description of an anomaly, or `None` if the name is unknown.
pub fn anomaly_summary(name: &str) -> Option<&'static str> {
    AnomalyFacts::of(name).map(|facts| facts.listed.summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_resolve_to_listed_names() {
        let is_listed = |name| ANOMALIES.iter().any(|listed| listed.name == name);
        for &(alias, name) in ALIASES {
            assert!(is_listed(name) && !is_listed(alias), "{alias}");
            assert_eq!(anomaly_summary(alias), anomaly_summary(name));
            assert!(anomaly_matches(name, alias) && !anomaly_matches(alias, name), "{alias}");
        }
    }

    #[test]
    fn an_alias_and_a_kind_of_cycle_have_the_standing_of_their_anomaly() {
        assert!(["duplicate", "G1c-process", "internal"].iter().all(|name| Standing::of(name).is_final));
        assert!(["lost-write", "deadlock", "no-such"].iter().all(|name| Standing::of(name) == OPEN));
    }

    #[test]
    fn advice_names_only_the_parts_that_a_system_has() {
        for row in TABLE.iter().chain(FAMILIES) {
            let name = row.listed.name;
            for has_disk in [false, true] {
                let advice = row.advice(System { has_replicas: false, has_disk, has_leaders: true });
                let of_several = ["replica", "leader", "failover", "nodes", "which node"];
                assert!(of_several.iter().all(|word| !advice.contains(word)), "{name}: {advice}");
            }
            for has_replicas in [false, true] {
                let advice = row.advice(System { has_replicas, has_disk: false, has_leaders: true });
                assert!(!advice.contains("disk") && !advice.contains("restart"), "{name}: {advice}");
            }
            if !name.contains("leader") {
                let advice = row.advice(System { has_replicas: true, has_disk: true, has_leaders: false });
                assert!(!advice.contains("leader") && !advice.contains(" led "), "{name}: {advice}");
            }
        }
    }

    #[test]
    fn each_name_has_one_row_and_a_kind_of_cycle_is_in_its_title() {
        let names: std::collections::BTreeSet<&str> = ANOMALIES.iter().map(|it| it.name).collect();
        assert_eq!(names.len(), TABLE.len());
        for (name, title) in [
            ("duplicate", "Duplicate element"),
            ("lost-update", "Lost update"),
            ("G2-item", "Write skew (G2-item)"),
            ("G2-item-process", "Transaction missed an earlier write (G2-item-process)"),
            ("GSIb", "Isolation violation (GSIb)"),
            ("PL-3-cycle-exists", "Dependency cycle (PL-3-cycle-exists)"),
        ] {
            assert_eq!(AnomalyFacts::of(name).unwrap().title(name), title);
        }
    }

    #[test]
    fn only_known_anomalies_have_a_summary() {
        for anomaly in Anomaly::all() {
            assert!(anomaly_summary(anomaly.name()).is_some(), "{anomaly}");
        }
        assert_eq!(anomaly_summary("lost-write"), Some("an acknowledged write was lost"));
        assert_eq!(
            anomaly_summary("G0-process"),
            Some("transactions overwrote each other's writes in a cycle")
        );
        assert_eq!(anomaly_summary("lost-wirte"), None);
    }
}
