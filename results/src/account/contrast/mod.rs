//! Sets what was expected against what was seen, for the violations whose operations alone say little.
//!
//! A checker quotes "outcome → 4512 elements". A contrast finds the one transaction, account or revision in the
//! history, and words it for the explanation and the picture. It never affects the verdict.

mod bank;
mod commit;
mod counter;
mod damage;
mod log;
mod replicas;
mod scenario;

use checkers::evidence::Finding;
use checkers::internal::{Facts, Particulars, Picture, Subject};
use checkers::{Evidence, History, OpStatus, Operation, ValueRef};
use serde::Serialize;

use crate::account::wording::fields;
use crate::judgement::headline::roles::Roles;
use crate::record::check_results::CheckerResult;
use crate::record::evidence::quoted;
use crate::record::evidence::{PROGRAM, anomaly, picture};
use crate::record::lanes::Clients;
use crate::text::words::{clean, moment, name};

/// Each contrast reads the whole history. The examples of one anomaly may read this many events together.
const MAX_EVENTS: usize = 500_000;
const MAX_ROWS: usize = 12;

#[derive(Default)]
pub(crate) struct Contrast {
    /// Replaces the checker's sentence.
    pub(crate) sentence: Option<String>,
    /// Follows the checker's sentence.
    pub(crate) addition: Option<String>,
    /// The words for operations, by their invocations. The evidence may lack some of these operations.
    pub(crate) labels: Vec<(usize, String)>,
    /// The invocation of the operation with the wrong answer, if the last one need not be it.
    pub(crate) culprit: Option<usize>,
    /// The invocations of the operations that explain damage which outlasts the read.
    pub(crate) damaging: Vec<usize>,
    /// When the system went wrong, if that was before the operations of the evidence.
    pub(crate) interval: Option<(u64, u64)>,
    pub(crate) table: Table,
}

/// `Comparison` in `results/report/picture/scene.d.ts`.
#[derive(Default, Serialize)]
pub(crate) struct Table {
    caption: String,
    columns: Vec<String>,
    rows: Vec<Row>,
    omitted: usize,
}

#[derive(Default, Serialize)]
struct Row {
    cells: Vec<String>,
    /// What is wrong with the last cell.
    wrong: Option<String>,
    /// The lowest and the highest expected number, and the one that was seen.
    bar: Option<[i64; 3]>,
}

impl Contrast {
    /// Returns the contrast for the evidence at `index` of a checker, if its kind has one.
    pub(crate) fn of(
        history: &History,
        clients: Clients,
        (checker, result): (&str, &CheckerResult),
        index: usize,
    ) -> Option<Self> {
        let Evidence::Finding(finding) = result.evidence.get(index)? else { return None };
        if let Some(case) = result.scenario_case(index) {
            return scenario::of(case);
        }
        let earlier = result.evidence[..index].iter().filter(|it| anomaly(it) == finding.problem).count();
        if result.algorithm == PROGRAM || earlier.saturating_mul(history.len()) > MAX_EVENTS {
            return None;
        }
        if finding.operations.is_empty() {
            return replicas::of_digests(result.details.get("replicas")?);
        }
        // Stored results may lie beside a truncated history.
        let quoted = finding.operations.iter().map(|it| {
            let completion = history.get(it.call).and(history.partner(it.call));
            let invocation = history.get(it.call).filter(|it| it.is_invoke())?;
            Some(Operation {
                call: it.call,
                invocation,
                completion: completion.map(|at| (at, history.event(at))),
            })
        });
        let quoted: Vec<Operation<'_>> = quoted.collect::<Option<_>>()?;
        let key = quoted[0].invocation.value.as_pair().map(|(key, _)| key);
        let key = key.filter(|key| finding.key.as_ref().is_some_and(|named| *key == *named));
        let case = Case { history, clients, finding, particulars: result.particulars_at(index), quoted, key };
        match (Facts::by_name(checker).subject, picture(&result.evidence[index])) {
            (Subject::Commits, _) => commit::of(&case),
            (Subject::Watches, _) => log::of_watch(&case),
            (Subject::Logs, _) => log::of_partition(&case),
            (_, Picture::Counter) => counter::of(&case),
            (_, Picture::Replicas) => replicas::of_reads(&case),
            (_, Picture::Balances) => bank::of(&case, result.details.get("total").and_then(|it| it.as_i64())),
            _ => None,
        }
    }

    pub(crate) fn label(&self, call: usize) -> Option<&str> {
        self.labels.iter().find(|(known, _)| *known == call).map(|(_, text)| text.as_str())
    }

    /// Returns the invocations of the labelled operations that `evidence` does not quote.
    pub(crate) fn added(&self, evidence: &Evidence) -> Vec<usize> {
        let calls = self.labels.iter().map(|(call, _)| *call);
        calls.filter(|call| quoted(evidence).iter().all(|it| it.call != *call)).collect()
    }
}

impl Table {
    /// Keeps the wrong rows if there are too many.
    fn new(caption: String, columns: &[&str], mut rows: Vec<Row>) -> Self {
        let all = rows.len();
        let mut room = MAX_ROWS.saturating_sub(rows.iter().filter(|it| it.wrong.is_some()).count());
        rows.retain(|it| it.wrong.is_some() || room.checked_sub(1).inspect(|left| room = *left).is_some());
        rows.truncate(MAX_ROWS);
        let columns = columns.iter().map(|it| (*it).to_owned()).collect();
        Table { caption, columns, omitted: all - rows.len(), rows }
    }
}

impl Row {
    /// Compares a number with the range that was expected.
    fn of_number(name: String, [low, high]: [i64; 2], seen: i64) -> Self {
        let wrong = match seen {
            _ if seen < low => Some(format!("{} too low", low.abs_diff(seen))),
            _ if seen > high => Some(format!("{} too high", seen.abs_diff(high))),
            _ => None,
        };
        Row { cells: vec![name, range([low, high]), seen.to_string()], wrong, bar: Some([low, high, seen]) }
    }
}

/// A finding with its operations in the history.
struct Case<'h> {
    history: &'h History,
    clients: Clients,
    finding: &'h Finding,
    particulars: Particulars,
    /// Never empty.
    quoted: Vec<Operation<'h>>,
    /// The key, if the values of the history are `[key, value]`.
    key: Option<ValueRef<'h>>,
}

impl<'h> Case<'h> {
    /// Returns the operations on the key.
    fn operations(&self) -> impl Iterator<Item = Operation<'h>> + use<'h> {
        let key = self.key;
        self.history
            .operations()
            .filter(move |it| key.is_none_or(|key| it.invocation.value.paired_with(key).is_some()))
    }

    fn is_quoted(&self, operation: &Operation<'_>) -> bool {
        self.quoted.iter().any(|it| it.call == operation.call)
    }

    fn without_key(&self, value: ValueRef<'h>) -> ValueRef<'h> {
        self.key.and_then(|key| value.paired_with(key)).unwrap_or(value)
    }

    fn request(&self, operation: &Operation<'h>) -> ValueRef<'h> {
        self.without_key(operation.invocation.value)
    }

    fn answer(&self, operation: &Operation<'h>) -> Option<ValueRef<'h>> {
        let (_, event) = operation.completion.filter(|_| operation.status() == OpStatus::Ok)?;
        Some(self.without_key(event.value))
    }

    fn client(&self, operation: &Operation<'_>) -> String {
        format!("client {}", self.clients.number(operation.process().number().unwrap_or_default()))
    }

    /// Returns the node that answered, or else the client.
    fn replica(&self, operation: &Operation<'_>) -> String {
        node(operation).unwrap_or_else(|| self.client(operation))
    }

    /// Returns a phrase such as `client 3 read 7 from n2 at 1.200 s`.
    fn read(&self, read: &Operation<'_>, what: &str) -> String {
        let from = node(read).map(|node| format!(" from {node}")).unwrap_or_default();
        format!("{} read {what}{from} at {}", self.client(read), self.ended(read))
    }

    /// Formats when an operation completed, or else when it began.
    fn ended(&self, operation: &Operation<'_>) -> String {
        self.when(operation.ret().unwrap_or(operation.call))
    }

    fn when(&self, position: usize) -> String {
        let time = |position| self.history.event(position).time;
        match time(0) < time(self.history.len() - 1) {
            true => moment(time(position)),
            false => format!("event {position}"),
        }
    }
}

fn node(operation: &Operation<'_>) -> Option<String> {
    let node = operation.completion.and_then(|(_, event)| event.node).or(operation.invocation.node);
    node.map(|node| clean(node.as_str(), 60))
}

fn range([low, high]: [i64; 2]) -> String {
    if low == high { low.to_string() } else { format!("{low} to {high}") }
}

/// Formats a name, such as that of an account.
fn named(value: ValueRef<'_>) -> String {
    name(&value.to_value())
}

/// Formats a stored value.
fn shown(value: ValueRef<'_>) -> String {
    let value = value.to_value();
    let text = if value.is_nil() { Some("no value".to_owned()) } else { fields(&value) };
    clean(&text.unwrap_or_else(|| value.to_string()), 60)
}

impl<'a> Roles<'a> {
    /// Lets the operation reveal the violation that `contrast` has found to be wrong.
    pub(crate) fn with_culprit(self, evidence: &'a Evidence, contrast: Option<&Contrast>) -> Self {
        let call = contrast.and_then(|it| it.culprit);
        Roles { reveals: quoted(evidence).iter().find(|it| Some(it.call) == call).or(self.reveals), ..self }
    }
}
