//! Every number that decides a verdict on recovery or a limit, with its reason or its rate of error.
//!
//! Bounds on memory and on the length of texts stay with their code. Times without a type of their own are in ns.
//! Before you change a number, measure it in the laboratory, as `ci/truth/README.md` describes.

// One comment often explains two numbers.
#![allow(missing_docs)]

pub(crate) const SECOND: u64 = 1_000_000_000;
/// An answer that takes this long counts as delayed.
pub(crate) const DELAYED: u64 = SECOND;
/// Without a limit on latency, a shorter wait is not worth a report.
pub(crate) const NOTICEABLE: u64 = SECOND / 10;

/// How answers are counted.
pub(crate) mod ledger {
    use super::SECOND;

    /// So many of the latest answers are kept for each operation at each address.
    pub(crate) const RECENT: usize = 512;
    /// The load has paused if no client has sent anything for this long.
    pub(crate) const PAUSE: u64 = 2 * SECOND;
    /// The start of the load is a baseline for a part that breaks without a fault. It outlasts the burst of a rate limit.
    pub(crate) const START: u64 = 2 * SECOND;
    /// A built-in workload picks its `cas` so that many match. So many expected matches cannot all be missed by chance.
    pub(crate) const MISSED_MATCHES: u64 = 30;
    /// Something that recurs has ended after this many of its intervals.
    pub(crate) const INTERVALS: u64 = 5;
    /// About the time for which a client that renews its connection keeps one.
    pub(crate) const PERIOD: u64 = SECOND / 2;
    /// New connections that failed earlier than this and two timeouts before the recovery met an outage that has ended.
    pub(crate) const LAST_OF_LOAD: u64 = 2 * SECOND;
    /// A key is no longer in use if the workload has sent this many requests for each group to other keys.
    pub(crate) const RETIRED_AFTER: u64 = 50;
}

/// The requests before the first fault.
pub mod baseline {
    use std::time::Duration;

    /// So many requests show later that a third fails, and so many that a twentieth does.
    pub const FEW: u64 = 30;
    pub const MANY: u64 = 150;
    /// Each address gets so many reads early, if the load seldom sends one. One alone could fail by chance.
    pub const RARE_READS: u32 = 3;
    /// The first fault waits for requests for at most this long, because faults matter more.
    pub const MAX_WAIT: Duration = Duration::from_secs(4);
}

/// Whether a part fails more often than it did.
pub mod shares {
    /// A sample is worse if its share of failures has grown by this factor, and by this much more.
    pub(crate) const GROWTH: f64 = 1.5;
    pub(crate) const MARGIN: f64 = 0.04;
    /// Evidence is the logarithm of a likelihood ratio. This proves a change: a steady share reaches it once in 10,000.
    pub(crate) const PROOF_OF_SHARE: f64 = 7.0;
    /// So many answers in a row show that a part works. One that fails a fifth of its requests gives them once in 800.
    pub(crate) const FULL_STREAK: u64 = 30;
    /// A part that has failed while others worked must give at least so many.
    pub const STREAK_OF_SUSPECT: u64 = 10;
    /// After a relapse, a streak must be this many times too long to be luck.
    pub(crate) const ODDS_AGAINST_LUCK: f64 = 1000.0;
    /// So many requests show a share of failures.
    pub(crate) const SAMPLE: u64 = 40;
    /// The evidence that proves that a part has stopped. A steady share reaches it about once in 1,000.
    pub(crate) const PROOF_OF_SILENCE: f64 = 5.0;
    /// Below this evidence, more requests after the faults cannot make up for too few before them.
    pub(crate) const NO_PROOF_POSSIBLE: f64 = 5.0;
    /// From this evidence on, further requests are worth their time. A steady share reaches it about once in 80.
    pub(crate) const SUSPICION: f64 = 2.5;
    /// An address that never failed before has turned if it fails this share, four times that of steady errors.
    pub(crate) const OFTEN: f64 = 0.2;
    /// One operation may often fail by its nature, so it needs this share.
    pub(crate) const MOSTLY: f64 = 0.5;
    /// Fewer failures of a part can be the tail of a recovery.
    pub(crate) const MIN_FAILURES: u64 = 3;
    /// So many failures, and a third of the requests, do not pass as steady errors that nobody saw before the faults.
    pub(crate) const MANY_FAILURES: u64 = 10;
    /// An outage has two seconds with both failures and successes, at its ends. So many in a row show a partial failure.
    pub(crate) const MIXED_SECONDS: usize = 3;
    /// The burst of a rate limit makes the start better too, but not by this factor.
    pub(crate) const DECLINE: f64 = 3.0;
    /// A part that is as likely as this to have no success was too rare to claim anything.
    pub(crate) const LIKELY: f64 = 0.2;
    /// A share counts as found if a run with it passes at most so often.
    pub(crate) const MISSED: f64 = 0.05;
    /// An operation that is often refused can be so a few times in a row.
    pub(crate) const REFUSALS_OF_UNSEEN: u64 = 5;
}

/// For how long a run asks the parts after healing.
pub mod asking {
    use super::SECOND;

    /// The run asks for this long past the recovery limit, because only what fails after the limit has no excuse.
    pub(crate) const PAST_THE_LIMIT: u64 = SECOND;
    /// Bounds the rounds of asking if the workload has no more operations.
    pub(crate) const MAX_ROUNDS: u32 = 5;
    /// A part with too few requests, or a system that sheds load, is asked for up to so many further limits.
    pub const MAX_EXTENSIONS: u32 = 3;
    /// A healthy system is asked for a streak of answers for at most this part of the time limit.
    pub(crate) const STREAK_DIVISOR: u32 = 14;
    /// In a short run, it is asked for so many requests, but for no more seconds than this.
    pub(crate) const MIN_REQUESTS: f64 = 32.0;
    pub(crate) const MAX_TIME_FOR_THEM: f64 = 2.0;
    /// The requests at a lower rate, which tell a rate limit from a broken part. Such a part fails in an early batch.
    pub(crate) const SLOW_BATCHES: [u64; 3] = [4, 10, 26];
    /// Below this rate, they would take too long.
    pub(crate) const MIN_SLOW_RATE: f64 = 2.0;
}

/// The bursts of new connections.
pub mod bursts {
    use std::time::Duration;

    /// So many connections at once reach at least half of eight workers that share a port.
    pub const MAX_SIZE: u32 = 32;
    /// A burst has at most so many for each client of the load, whose number the user may have lowered for a reason.
    pub const PER_CLIENT: u32 = 4;
    pub(crate) const MIN_SIZE: u32 = 2;
    /// A burst holds the load back, so it waits for its answers for at most this long.
    pub const MAX_WAIT: Duration = Duration::from_secs(2);
    /// An address that fails so many first connections serves no reads.
    pub(crate) const FIRST_TRIES: u32 = 4;
    /// Connections that are this far apart do not overflow the short queue of a port.
    pub(crate) const SPACING: Duration = Duration::from_millis(2);
    /// Bursts grow no further once half of their answers take this long.
    pub(crate) const SLOW: Duration = Duration::from_millis(500);
    /// The baseline has more connections than a later test, so that it meets a limit first. A slow service gets fewer.
    pub(crate) const BASELINE: f64 = 100.0;
    pub(crate) const TIME_FOR_BASELINE: Duration = Duration::from_millis(500);
    /// An address passes after so many connections in a row, or the bursts that fit into this time.
    pub(crate) const CLEAN: u32 = 64;
    pub(crate) const TIME_FOR_CLEAN: Duration = Duration::from_millis(300);
    /// After a failure, it needs enough to reach every one of eight workers again.
    pub(crate) const CLEAN_AFTER_FAILURE: u32 = 256;
    pub(crate) const TIME_AFTER_FAILURE: Duration = Duration::from_secs(8);
    /// Fewer bursts cannot show that failures persist.
    pub(crate) const MIN_BURSTS: usize = 4;
    /// The rest after a failed burst doubles from the first to the usual one, or to the longest if a limit may be why.
    pub(crate) const FIRST_REST: Duration = Duration::from_millis(250);
    pub(crate) const USUAL_REST: Duration = Duration::from_secs(1);
    pub(crate) const MAX_REST: Duration = Duration::from_secs(16);
}

/// Whether the clients are served again.
pub mod clients {
    use std::time::Duration;

    use super::SECOND;

    /// Without a stated limit, a system gets this long after healing. Common circuit breakers stay open for a minute.
    pub const SLOW_RECOVERY: Duration = Duration::from_secs(70);
    /// If connections do not open in time, a few get this many timeouts of an operation.
    pub const TIMEOUTS_FOR_SLOW_CONNECTIONS: u32 = 3;
    /// A connection can lie in a pool for this long after the fault that broke it.
    pub(crate) const IDLE_CONNECTION: u64 = 10 * SECOND;
    /// New clients get this long, and two timeouts, to show that only the old ones are broken.
    pub const WAIT_FOR_NEW_CLIENTS: Duration = Duration::from_secs(2);
    /// A system is read-only after so many refused changes in a row. Fewer are usual at the end of a fault.
    pub const REFUSALS_OF_READ_ONLY: u64 = 5;
    /// After a failure, so many logins in a row must work, unless the service has always failed now and then.
    pub const LOGIN_STREAK: u32 = 6;
}

/// Whether a service delivers again.
pub mod delivery {
    use std::time::Duration;

    /// Nodes that agree have no other node to catch up with, unless the reads miss it. If they show no
    /// progress, they get only `--recovery-limit` divided by this.
    pub const AGREEMENT_DIVISOR: u32 = 4;
    /// Workers that have been idle for this long have no backlog. It is longer than the polling interval of most.
    pub const IDLE_TIME: Duration = Duration::from_millis(1500);
    /// The most jobs or elements of a set that are added while no new one arrives. A single one may be lost although
    /// delivery goes on.
    pub const MAX_PROBES: usize = 8;
    /// A queue may be allowed to lose elements, so this many probes are spread over the wait.
    pub const PROBES_OF_QUEUE: u64 = 10;
}

/// Whether a worker works again.
pub mod workers {
    use std::time::Duration;

    /// A worker gets `--recovery-limit` divided by this, up to this time, to show by itself that it works. That saves
    /// most tests.
    pub const GRACE_DIVISOR: u32 = 4;
    pub const MAX_GRACE: Duration = Duration::from_secs(5);
    /// A worker that has lost its broker can still run the jobs that it has prefetched: for about this long, and so
    /// many more.
    pub const PREFETCH_TIME: Duration = Duration::from_secs(1);
    pub const PREFETCHED_JOBS: u32 = 20;
    /// Workers that have finished nothing for this long have no backlog.
    pub const IDLE_TIME: Duration = Duration::from_millis(500);
    /// With fewer accepted jobs, the worker may have had none to take.
    pub const MIN_JOBS: u64 = 3;
    /// A worker that has finished one in this many jobs would get some of any further ones.
    pub const LARGE_SHARE: usize = 5;
    /// A process that shows no work must run for this long.
    pub const STAYS_UP_FOR: Duration = Duration::from_secs(5);
}

/// Where an outage begins and ends.
pub(crate) mod outages {
    use super::SECOND;

    /// Outages are measured closely enough for this length, unless the run states a shorter limit.
    pub(crate) const USUAL_SCALE: u64 = 4 * SECOND;
    /// Shorter times than this part of the scale are not worth an entry.
    pub(crate) const NEGLIGIBLE_PART: u64 = 40;
    /// Fewer requests than this prove nothing about the time between them, unless it is short beside the scale.
    pub(crate) const MIN_TO_BRIDGE: usize = 5;
    pub(crate) const SHORT_PART: u64 = 4;
    /// Clients are idle after this many of their usual intervals without a request, within these bounds.
    pub(crate) const IDLE_INTERVALS: u64 = 5;
    pub(crate) const MIN_IDLE: u64 = SECOND;
    pub(crate) const MAX_IDLE: u64 = 3 * SECOND;
    /// A client pauses for up to 4 s when a server with other users refuses it.
    pub(crate) const IDLE_ON_ENDPOINTS: u64 = 5 * SECOND;
    /// At a low rate, this many requests in a row can go to a dead node by chance.
    pub(crate) const BY_CHANCE: usize = 20;
    /// Failures in a row that are more likely than this prove no outage.
    pub(crate) const CHANCE: f64 = 0.001;
    /// The success that ends an outage has waited for its end if it took this many times as long as usual.
    pub(crate) const TIMES_USUAL: u64 = 4;
    /// An application works if it accepts a change at most this long before an error, and another as soon after it.
    pub(crate) const NEAR: u64 = SECOND;
    /// A node is a standby while so many of its changes in a row do not succeed.
    pub(crate) const REFUSALS_OF_STANDBY: usize = 5;
}

/// The client that measures a stated limit.
pub mod steady {
    use super::SECOND;

    /// At this rate, it finds each end of an outage within 50 ms. It gets at most half of the load's rate.
    pub const MAX_RATE: f64 = 20.0;
    /// It has so many connections for the requests that hang, and opens them at least this far apart.
    pub const FURTHER_CONNECTIONS: u32 = 8;
    pub const MIN_SPREAD: u64 = SECOND / 10;
    /// It asks a node again only after this many times the median latency of so many answers. So it keeps a server
    /// that answers one request at a time busy for at most a quarter of the time.
    pub const TIMES_USUAL: u64 = 4;
    pub const LATEST_ANSWERS: usize = 9;
    /// It leaves a node alone that fails so many of its first requests. Steady errors of 5 % do so once in 8,000 runs.
    pub const FIRST_TRIES: u32 = 3;
}

/// Whether requests have waited for a frozen server.
pub(crate) mod freezes {
    /// Answers arrive together if they are at most this part of their wait apart.
    pub(crate) const TOGETHER: u64 = 50;
    /// The same for requests that also began together, which chance seldom does. A server needs time for its backlog.
    pub(crate) const LOOSELY_TOGETHER: u64 = 10;
    /// So many must be answered together if other clients went on. Two slow requests often end together by chance.
    pub(crate) const WITNESSES_AMONG_OTHERS: usize = 3;
}

/// Whether a service works without a role.
pub(crate) mod optional_roles {
    use super::SECOND;

    /// A single failure can be a request that was under way when the fault began.
    pub(crate) const MIN_FAILURES: usize = 2;
    /// A service may need this long to notice that a role is gone, such as to open a circuit breaker.
    pub(crate) const GRACE: u64 = SECOND;
    /// A system has recovered from another fault once it has served for this long after the healing.
    pub(crate) const STEADY: u64 = SECOND;
    /// Failures that began this long before a fault are not due to it.
    pub(crate) const UNRELATED: u64 = SECOND / 2;
    /// The probes of a circuit breaker fail too. They stay below this share, and below so many a second at each node.
    pub(crate) const HARMFUL_SHARE: f64 = 0.2;
    pub(crate) const HARMFUL_RATE: f64 = 3.0;
    /// Fewer failures among successes say too little about their share.
    pub(crate) const MIN_PARTIAL_FAILURES: f64 = 8.0;
    /// A share of failures has ended if so many were to be expected since the last one.
    pub(crate) const MISSED_FAILURES: f64 = 5.0;
}

/// Whether a system has worked under its faults.
pub(crate) mod progress {
    use super::SECOND;

    /// A system may pause for this long, or for one operation timeout, when a fault removes its leader.
    pub(crate) const FAILOVER: u64 = 2 * SECOND;
    /// A change must succeed once a majority has been unaffected for this long, excluding failovers.
    pub(crate) const PROGRESS_DEADLINE: u64 = 3 * SECOND;
    /// A change must also succeed if new primaries were in office for this part of the time with an unaffected majority.
    /// A primary that is elected just before the healing may have no time to serve.
    pub(crate) const PART_AFTER_FAILOVER: u64 = 4;
    /// A fault hit a working system if a change succeeded at most this long before it.
    pub(crate) const RECENT_PROGRESS: u64 = 5 * SECOND;
}

/// Whether a server could take over.
pub(crate) mod redundancy {
    /// A Redis replica acknowledges once a second. Its primary lists one that hangs for another minute.
    pub(crate) const MAX_SILENT_SECONDS: u64 = 3;
}

/// What a stall of the harness can explain.
pub(crate) mod stalls {
    /// A busy machine has many short stalls, between which clients still get answers. One is left out if it is
    /// shorter than this part of a limit, and than this time.
    pub(crate) const NEGLIGIBLE_PART: u64 = 10;
    pub(crate) const MAX_NEGLIGIBLE: u64 = 100_000_000;
    /// Stalls prevent an accusation if they can explain this share of the failures. The rest may be their wake.
    pub(crate) const EXPLAINED_SHARE: f64 = 0.75;
}
