//! What a run saw while it waited for a recovery. The judgement concludes from this alone.

use std::iter::Sum;

use serde::{Deserialize, Serialize};

use crate::record::check_results::Recovery;
use crate::record::failure_events::FailedUpgradeEvent;
use crate::record::nemesis::events::Payload;
use crate::record::nemesis::{Mark, NemesisLog};
use crate::record::parts::StuckPartEvent;

/// The field of the event `recovery` that has a [`RecoveryWait`]. Version 0.5 and earlier lack it.
const SEEN: &str = "seen";

/// One wait.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecoveryWait {
    /// For how long the run waited.
    pub seconds: Option<f64>,
    /// What it waited for, and what it saw.
    #[serde(flatten)]
    pub awaited: Sought,
}

impl RecoveryWait {
    pub(crate) fn of(mark: &Mark) -> Option<Self> {
        serde_json::to_value(mark.value.get(SEEN)?).and_then(serde_json::from_value).ok()
    }

    /// Puts this wait in place of the one that the mark has.
    pub(crate) fn replace_in(&self, mark: &mut Mark) {
        let mut value = serde_json::json!(mark.value);
        value[SEEN] = serde_json::json!(self);
        if let Ok(value) = serde_json::from_value(value) {
            mark.value = value;
        }
    }
}

/// The event of a wait. It also has the conclusion of its time, for the readers of the released fields.
#[derive(Serialize)]
pub struct RecoveryEvent {
    #[serde(flatten)]
    pub(crate) conclusion: Recovery,
    pub(crate) seen: RecoveryWait,
}

impl Payload for RecoveryEvent {
    const NAME: &'static str = Recovery::NAME;
}

/// What a run has waited for.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Sought {
    /// Answers to the clients.
    Clients(Box<ClientsSeen>),
    /// Nodes that are ready and stay up. This says what one lacked at the end.
    Nodes(Option<String>),
    /// A cluster that forms after a fault at a server's first start. This says what it lacked.
    FirstStart(String),
    /// A new login, which failed with this error.
    Login(String),
    /// A new login, whose credential no node accepted any more. This is the error.
    Credential(String),
    /// New connections to an address that took all of them before the run.
    Address(FailingAddress),
    /// An owner for every slot of a Redis Cluster. These slots of witness keys had none.
    Slots(Vec<u16>),
    /// A worker or a library object, which did not work.
    Part(StuckPartEvent),
    /// A new version, which did not work.
    Upgrade(FailedUpgradeEvent),
    /// An element that was sent after healing. None arrived.
    Element(Undelivered),
    /// A job that was submitted after healing. None was started.
    Job(Undelivered),
}

/// The last series of new connections to an address.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct FailingAddress {
    pub address: String,
    pub tried: usize,
    pub failed: usize,
    pub error: String,
    /// The share that failed before the faults.
    #[serde(default)]
    pub usual_percent: u8,
}

/// The state of a service that has delivered nothing new.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Undelivered {
    /// Whether older work was still arriving.
    pub has_backlog: bool,
}

/// What the clients got after healing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientsSeen {
    /// How many the run has waited for.
    pub clients: usize,
    /// Whether one success counts for all of them.
    pub needs_one: bool,
    /// The longest time in seconds that one of them waited, if all were served.
    pub served_after: Option<f64>,
    /// How many asked without success.
    pub unserved: usize,
    /// How many had no operation to try.
    pub unasked: usize,
    /// Whether the latest changes were all refused.
    pub refuses_changes: bool,
    /// The servers that did not come back.
    pub down: ServersDown,
    /// The parts whose recovery was not plain to see. `None` if the run did not count them, as in a simulation.
    pub parts: Option<Vec<PartSeen>>,
    /// How they were counted, so that a check can do it again. Version 0.6 lacks it, and keeps its counts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub counted: Option<Counted>,
    /// The smallest share of failing requests, in percent, that those counts would have shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub least_percent: Option<u8>,
    /// Whether the user's service was asked only on the connections that its clients had.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_kept_connections: bool,
    /// What its test on new connections has left open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_doubt: Option<ConnectionDoubt>,
    /// The nodes of all unserved clients, if those nodes behave like standbys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub standbys: Vec<String>,
    /// A lower rate, at which every request was answered afterwards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub served_at_rate: Option<f64>,
    /// The number of first clients, if the system shed the load of further ones, and served these only after the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub served_after_shedding: Option<u32>,
    /// What the load has used up, by the errors of the system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exhausted: Option<Exhausted>,
    /// The calls of kept library objects that had not returned.
    pub open_calls: Vec<OpenCall>,
}

impl ClientsSeen {
    pub(crate) fn of(log: &NemesisLog) -> Option<Self> {
        log.marks_of::<Recovery>().find_map(|mark| match RecoveryWait::of(mark)?.awaited {
            Sought::Clients(seen) => Some(*seen),
            _ => None,
        })
    }

    /// Returns from when on the failures are due to the run's own test of new connections, if they are.
    pub(crate) fn provoked_since(&self) -> Option<u64> {
        let is_limited = matches!(self.connection_doubt, Some(ConnectionDoubt::ServedAt(_)));
        self.counted.as_ref().map(|counted| counted.until).filter(|_| is_limited)
    }
}

/// What the requests on new connections cannot show.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConnectionDoubt {
    /// The service turned a burst away before any fault, so it got only a few.
    Limited,
    /// It took only small bursts before the faults, so later ones may drop connections or hang.
    Cramped,
    /// Bursts kept failing with timeouts, while their answers were slow too.
    Overloaded,
    /// All of them failed, although the kept ones had passed and no fault came since.
    LockedOut,
    /// Only from version 0.7: requests failed after the service was back, and then no longer.
    Relapsed,
    /// Only from version 0.7: it turned quick ones away, and served so many a second. The counts end before those.
    ServedAt(f64),
    /// Only from version 0.7: they failed, and no answer ruled out a limit.
    MayBeLimited,
}

/// What a load can use up without any fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Exhausted {
    /// The requests that the system allows in some time.
    RateLimit,
    /// The space in a collection.
    Space,
    /// The time for accepting connections, which did not open within their timeout.
    Listener,
    /// Only from version 0.7: the reads of a list began to fail without a fault.
    Listing,
}

/// What the counts of the parts depend on, besides the history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Counted {
    /// They cover the events up to this time, in ns since the start of the run.
    pub until: u64,
    /// From this time on, each request had a connection of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connects_anew_since: Option<u64>,
    /// The nodes whose clients need not be served.
    pub exempt: Vec<String>,
    /// How the clients were spread.
    #[serde(flatten)]
    pub layout: ClientLayout,
}

/// The clients of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClientLayout {
    /// Client `c` is given the address `c % addresses.len()`.
    pub addresses: Vec<String>,
    /// Process `p` belongs to the client `p % clients`.
    pub clients: u32,
    /// The longest time for which an operation can wait, in ns.
    pub op_timeout: u64,
}

/// The servers that did not come back after healing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ServersDown {
    /// The number of all nodes.
    pub nodes: usize,
    /// Those whose files a fault has damaged.
    pub damaged: Vec<DamagedServer>,
    /// Why the first of the others did not.
    pub error: Option<String>,
}

/// A server that is not ready after a fault has damaged its files.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DamagedServer {
    /// Its node.
    pub node: String,
    /// What the fault did.
    pub damage: Option<String>,
    /// Whether its process runs.
    pub is_running: bool,
    /// The nodes of its role, if it has one.
    pub role: Vec<String>,
}

/// A call that has timed out, and still runs in a client program.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct OpenCall {
    /// Its operation.
    pub f: String,
    /// When it was sent and when it timed out, in ns since the start of the run.
    pub span: (u64, u64),
}

/// The answers of a part. Without an `operation`, an `address` or `changes`, it is the whole service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartSeen {
    /// The only operation.
    pub operation: Option<String>,
    /// The node that its clients were given, if there are several.
    pub address: Option<String>,
    /// Whether it has only the changes, or only the reads.
    pub changes: Option<bool>,
    /// Whether `address` describes a shard.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_shard: bool,
    /// Whether it counts new connections, and not requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_new_connections: bool,
    /// Whether it has only the last requests of the recovery, each of which had a new connection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_own_connections: bool,
    /// Whether its latest failures are timeouts among answers that are slow too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_slow: bool,
    /// Only from version 0.7: whether they are timeouts in reading a list that had become slower.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_outgrown: bool,
    /// In the first seconds of the load, unless a fault came earlier.
    pub at_first: Counts,
    /// Until the first fault.
    pub before_faults: Counts,
    /// The same for all parts together.
    pub service_before_faults: Counts,
    /// Until the last fault was healed.
    pub before_healing: Counts,
    /// The latest after that, without a first outage that has ended.
    pub since_healing: Counts,
    /// The same for all other requests.
    pub(crate) others_since_healing: Counts,
    /// Those of `since_healing` that are in the later half of the requests since healing.
    pub lately: Counts,
    /// From the first answer since healing until the last failure.
    pub relapses: Counts,
    /// The number of answers since the last failure.
    pub streak: u64,
    /// The most answers in a row between two of the `relapses` after a fault.
    pub streak_between_relapses: u64,
    /// If it has failed outside an outage, the most answers in a row before such a failure after an earlier fault.
    pub streak_before_relapse: Option<u64>,
    /// Whether the workload still sends such requests.
    pub is_asked: bool,
    /// One of the latest errors.
    pub error: Option<String>,
}

/// What one request has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sighting {
    Served,
    Refused,
    Usual,
    Unmarked,
    Failed,
}

impl Sighting {
    pub(crate) fn is_answer(self) -> bool {
        matches!(self, Sighting::Served | Sighting::Refused)
    }

    pub(crate) fn is_failure(self) -> bool {
        matches!(self, Sighting::Unmarked | Sighting::Failed)
    }
}

/// Requests by what they got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    /// A success.
    pub served: u64,
    /// A refusal by the application's rules.
    pub refused: u64,
    /// A rate limit, or an unmarked error that also occurred before the faults.
    pub usual: u64,
    /// Another error that may be a refusal.
    pub unmarked: u64,
    /// Any other error, or no answer.
    pub failed: u64,
}

impl Counts {
    pub(crate) fn add(&mut self, sighting: Sighting) {
        *match sighting {
            Sighting::Served => &mut self.served,
            Sighting::Refused => &mut self.refused,
            Sighting::Usual => &mut self.usual,
            Sighting::Unmarked => &mut self.unmarked,
            Sighting::Failed => &mut self.failed,
        } += 1;
    }

    pub(crate) fn answers(self) -> u64 {
        self.served.saturating_add(self.refused)
    }

    pub(crate) fn failures(self) -> u64 {
        self.unmarked.saturating_add(self.failed)
    }

    pub(crate) fn total(self) -> u64 {
        self.answers().saturating_add(self.failures()).saturating_add(self.usual)
    }

    pub(crate) fn without(self, other: Counts) -> Counts {
        self.combined(other, u64::saturating_sub)
    }

    fn combined(self, other: Counts, combine: fn(u64, u64) -> u64) -> Counts {
        Counts {
            served: combine(self.served, other.served),
            refused: combine(self.refused, other.refused),
            usual: combine(self.usual, other.usual),
            unmarked: combine(self.unmarked, other.unmarked),
            failed: combine(self.failed, other.failed),
        }
    }
}

impl FromIterator<Sighting> for Counts {
    fn from_iter<I: IntoIterator<Item = Sighting>>(sightings: I) -> Self {
        let mut counts = Counts::default();
        sightings.into_iter().for_each(|sighting| counts.add(sighting));
        counts
    }
}

impl Sum for Counts {
    fn sum<I: Iterator<Item = Counts>>(all: I) -> Self {
        all.fold(Counts::default(), |sum, counts| sum.combined(counts, u64::saturating_add))
    }
}
