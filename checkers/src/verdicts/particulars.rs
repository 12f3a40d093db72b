//! The facts of a violation that its sentence words, and for which [`Evidence`] has no field.
//!
//! The types of evidence are released, so these facts travel in the details of a result. An entry names its evidence
//! by anomaly and positions, because callers remove evidence from a result without knowing about the entries.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::Serialize;

use crate::basics::cold;
use crate::record::value::{Value, to_value};
use crate::verdicts::evidence::Evidence;
use crate::verdicts::verdict::CheckResult;

/// A sentence names at most this many replicas in a row.
const MAX_NAMED: usize = 8;

/// What one piece of evidence is about. A field that does not apply is empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Particulars {
    /// The key of a set that is one of several. Other evidence has a field for its key.
    pub set: Option<Value>,
    /// The key of the log, among the several that one operation can use.
    pub log: Option<Value>,
    /// The offsets or revisions of the violation, as its sentence orders them.
    pub places: Vec<i64>,
    /// The id of the transaction whose commit went wrong.
    pub transaction: Option<Value>,
    /// The bound that the read of a counter exceeds.
    pub bound: Option<i64>,
    /// Whether no earlier read has confirmed the counter's initial value.
    pub is_first_read: bool,
    /// The invocation of the read that lacks the element.
    pub lacking_read: Option<usize>,
    /// The last read of each replica, if data was lost.
    pub final_reads: Vec<FinalAnswer>,
    /// The id of the job.
    pub job: Option<i64>,
    /// The positions of the workers' reports that show the violation, in order.
    pub reports: Vec<usize>,
    /// The invocations of the operations whose answers may be wrong, the likeliest first.
    pub suspects: Vec<usize>,
}

/// Whether the last read of a replica has the lost data.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FinalAnswer {
    /// The position of the invocation.
    pub call: usize,
    /// The client process.
    pub process: u32,
    /// The node that answered, if the history names it.
    pub node: Option<String>,
    /// Whether the answer has the data.
    pub has_data: bool,
}

impl Particulars {
    /// The entry in the details of a result that lists the particulars.
    pub const DETAIL: &str = "particulars";

    pub(crate) fn at(places: &[i64]) -> Self {
        Particulars { places: places.to_vec(), ..Self::default() }
    }

    /// Describes a violation at these offsets of a log.
    pub fn in_log(key: Value, offsets: &[i64]) -> Self {
        Particulars { log: Some(key), ..Self::at(offsets) }
    }

    pub(crate) fn of_transaction(id: Value) -> Self {
        Particulars { transaction: Some(id), ..Self::default() }
    }

    /// Returns the particulars of each piece of evidence, given the [`DETAIL`](Self::DETAIL) of their result.
    pub fn of_each(evidence: &[Evidence], detail: &Value) -> Vec<Self> {
        let mut entries: Vec<&Value> = detail.as_list().unwrap_or_default().iter().collect();
        // Several findings can quote the same operations. They have the order of their entries.
        let take_entry = |evidence: &Evidence| {
            let calls = to_value(&evidence.positions());
            let at =
                entries.iter().position(|it| it["anomaly"] == evidence.anomaly() && it["calls"] == calls);
            at.map(|at| Self::read(entries.remove(at))).unwrap_or_default()
        };
        evidence.iter().map(take_entry).collect()
    }

    /// Says which replicas have the lost data, unless only one was read. `client` words a process.
    pub fn whereabouts(&self, client: &dyn Fn(u32) -> String) -> Option<String> {
        let side = |has_data: bool, by_node: bool| {
            let name = |read: &FinalAnswer| match &read.node {
                Some(node) if by_node => node.clone(),
                _ => client(read.process),
            };
            cold::set(self.final_reads.iter().filter(|read| read.has_data == has_data).map(name))
        };
        // One address can lead to several replicas.
        let by_node = side(true, true).is_disjoint(&side(false, true));
        let having = side(true, by_node);
        let lacking = side(false, by_node);
        match (having.len(), lacking.len()) {
            (_, 0) | (0, 1) => None,
            (0, _) => Some(format!("it is lost everywhere: {} lack it", listed(&lacking))),
            _ => Some(format!(
                "the replicas diverge: {} {} it, and {} {} it",
                listed(&lacking),
                if lacking.len() == 1 { "lacks" } else { "lack" },
                listed(&having),
                if having.len() == 1 { "has" } else { "have" }
            )),
        }
    }

    /// Follows the evidence to another history. `position` maps the positions.
    pub(crate) fn move_to(&mut self, position: impl Fn(usize) -> usize) {
        self.lacking_read = self.lacking_read.map(&position);
        for read in &mut self.final_reads {
            read.call = position(read.call);
        }
        for at in self.reports.iter_mut().chain(&mut self.suspects) {
            *at = position(*at);
        }
    }

    fn read(entry: &Value) -> Self {
        let value = |name: &str| entry.get(name).cloned();
        let list = |name: &str| entry[name].as_list().unwrap_or_default().iter();
        let position = |value: &Value| usize::try_from(value.as_int()?).ok();
        let answer = |read: &Value| {
            Some(FinalAnswer {
                call: position(&read["call"])?,
                process: u32::try_from(read["process"].as_int()?).ok()?,
                node: read["node"].as_str().map(str::to_owned),
                has_data: read["has_data"].as_bool()?,
            })
        };
        Particulars {
            set: value("set"),
            log: value("log"),
            places: list("places").filter_map(Value::as_int).collect(),
            transaction: value("transaction"),
            bound: entry["bound"].as_int(),
            is_first_read: entry["is_first_read"] == true,
            lacking_read: position(&entry["lacking_read"]),
            final_reads: list("final_reads").filter_map(answer).collect(),
            job: entry["job"].as_int(),
            reports: list("reports").filter_map(position).collect(),
            suspects: list("suspects").filter_map(position).collect(),
        }
    }
}

/// A piece of evidence with its particulars.
#[derive(Clone, Debug)]
pub struct Proof {
    /// The evidence.
    pub evidence: Evidence,
    /// What it is about.
    pub particulars: Particulars,
}

impl Proof {
    /// Creates an `invalid` result.
    pub fn invalid(algorithm: impl Into<Cow<'static, str>>, proofs: Vec<Proof>) -> CheckResult {
        let first = proofs.first().map(|proof| proof.evidence.clone());
        let mut result = CheckResult::invalid(algorithm, Vec::from_iter(first));
        Self::put(proofs, &mut result);
        result
    }

    /// Removes the evidence and its particulars from a result.
    pub(crate) fn take(result: &mut CheckResult) -> Vec<Proof> {
        let detail = result.details.remove(Particulars::DETAIL).unwrap_or_default();
        let all = Particulars::of_each(&result.evidence, &detail);
        let pairs = result.evidence.drain(..).zip(all);
        pairs.map(|(evidence, particulars)| Proof { evidence, particulars }).collect()
    }

    /// Makes `proofs` the evidence of a result that has no particulars.
    pub(crate) fn put(proofs: Vec<Proof>, result: &mut CheckResult) {
        if proofs.iter().any(|proof| proof.particulars != Particulars::default()) {
            result.details.insert(Particulars::DETAIL.to_owned(), proofs.iter().map(Proof::entry).collect());
        }
        result.evidence = proofs.into_iter().map(|proof| proof.evidence).collect();
    }

    fn entry(&self) -> Value {
        let fields = |particulars: &Particulars| to_value(particulars).as_map().unwrap_or_default().to_vec();
        let empty = fields(&Particulars::default());
        let mut entry = fields(&self.particulars);
        entry.retain(|field| !empty.contains(field));
        entry.push(("anomaly".into(), self.evidence.anomaly().into()));
        entry.push(("calls".into(), to_value(&self.evidence.positions())));
        cold::sort(&mut entry);
        Value::Map(entry.into())
    }
}

fn listed(names: &BTreeSet<String>) -> String {
    let mut shown: Vec<String> = names.iter().take(MAX_NAMED).cloned().collect();
    if names.len() > MAX_NAMED {
        shown.push(format!("{} more", names.len() - MAX_NAMED));
    }
    let last = shown.pop().unwrap_or_default();
    if shown.is_empty() { last } else { format!("{} and {last}", shown.join(", ")) }
}
