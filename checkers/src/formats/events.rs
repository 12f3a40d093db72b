//! From what a map in somebody's history says to an event of ours.

use std::collections::HashMap;
use std::io::Read;

use super::FormatError;
use super::order::Times;
use super::source::Source;
use super::timestamp::Timestamp;
use crate::encoding::{ValueRef, ValueWriter};
use crate::event::{EventType, Extra, Process};
use crate::hash::FastHash;
use crate::history::{
    EventHead, History, HistoryBuilder, HistoryError, HistoryProblem, Lines, NameId, Rules,
};

/// Function of an operation that names none and whose value is a list: a transaction. Elle's
/// examples have such.
const TXN: &str = "txn";

/// Who, as far as the history says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ProcessField {
    /// No process, or nil.
    #[default]
    Absent,
    /// This one.
    Known(Process),
}

/// What one map of a history says, but for the value, which is on the tape already.
#[derive(Debug, Default)]
pub(crate) struct Fields {
    pub(crate) process: ProcessField,
    pub(crate) event_type: Option<EventType>,
    pub(crate) f: Option<NameId>,
    pub(crate) time: Option<u64>,
    pub(crate) index: Option<i64>,
    pub(crate) node: Option<NameId>,
    pub(crate) value_is_list: bool,
    pub(crate) extra: Option<Box<Extra>>,
}

/// Why a map is not an event of the history.
#[derive(Debug)]
pub(crate) enum EventError {
    /// Something is missing or makes no sense.
    Reason(String),
    /// It breaks a rule.
    Rule(HistoryError),
}

impl EventError {
    /// The error that this is in the text of `source`, where the event begins at `offset`.
    pub(crate) fn at<R: Read>(self, source: &Source<R>, offset: usize) -> FormatError {
        let (line, column) = source.position(offset);
        self.in_line(line, column)
    }

    /// The error that this is.
    pub(crate) fn in_line(self, line: usize, column: usize) -> FormatError {
        match self {
            EventError::Rule(error) => FormatError::History { line, error },
            EventError::Reason(reason) => FormatError::Syntax { line, column, reason },
        }
    }
}

impl From<HistoryError> for EventError {
    fn from(error: HistoryError) -> Self {
        EventError::Rule(error)
    }
}

/// Builds a history from other people's events.
pub(crate) struct Events {
    builder: HistoryBuilder,
    txn: Option<NameId>,
    /// Whether the reader has combined a `key` field with a value.
    pub(super) key_field: bool,
    /// Each with the position of the first event that caused it.
    warnings: Vec<(usize, &'static str)>,
    times: Times,
    last_time: u64,
    last_index: i64,
    /// Whether events so far said who; `None` before the first.
    has_processes: Option<bool>,
    anonymous: Anonymous,
    /// Processes with several operations outstanding.
    overlapping: HashMap<Process, Overlap, FastHash>,
    /// The next process that is made up, counted down.
    next_synthetic: u32,
}

/// See [`Events::overlap`].
struct Overlap {
    outstanding: Outstanding,
    /// Where it began, and why that is wrong unless all of it is completed.
    line: usize,
    error: HistoryError,
}

impl Events {
    pub(crate) fn new() -> Self {
        Events {
            builder: HistoryBuilder::new(Rules::LENIENT),
            txn: None,
            key_field: false,
            warnings: Vec::new(),
            times: Times::default(),
            last_time: 0,
            last_index: -1,
            has_processes: None,
            anonymous: Anonymous::default(),
            overlapping: HashMap::default(),
            next_synthetic: Process::MAX_CLIENT,
        }
    }

    pub(crate) fn name(&mut self, text: &str) -> Result<NameId, HistoryError> {
        self.builder.name(text)
    }

    /// Writes the value of the next event, which begins anew.
    pub(crate) fn value(&mut self) -> ValueWriter<'_> {
        self.builder.value()
    }

    /// The value of the next event as far as it was written.
    pub(crate) fn written(&self) -> ValueRef<'_> {
        self.builder.written()
    }

    /// Whether there is no event yet.
    pub(crate) fn is_empty(&self) -> bool {
        self.builder.is_empty()
    }

    /// The time to store in the next event, of which `stamp` is the exact time.
    pub(super) fn time(&mut self, stamp: Timestamp) -> u64 {
        self.times.record(self.builder.len(), stamp)
    }

    /// Warns about the next event, unless an earlier one had the same warning.
    #[cold]
    pub(super) fn warn(&mut self, warning: &'static str) {
        if self.warnings.iter().all(|(_, known)| *known != warning) {
            self.warnings.push((self.builder.len(), warning));
        }
    }

    /// The history, whose events start in these `lines`.
    pub(crate) fn finish(self, lines: Lines) -> Result<History, FormatError> {
        if let Some(Overlap { line, error, .. }) =
            self.overlapping.into_values().min_by_key(|overlap| overlap.line)
        {
            return Err(FormatError::History { line, error });
        }
        let mut history = self.builder.finish();
        history.file.lines = lines;
        history.file.key_field = self.key_field;
        for (position, warning) in self.warnings {
            let line = history.line(position).unwrap_or(position + 1);
            history.file.warnings.push(format!("line {line}: {warning}"));
        }
        super::fields::interpret(&mut history)?;
        self.times.apply(&mut history)?;
        Ok(history)
    }

    /// Ends an event, which stands in the line that `line` says.
    #[inline]
    pub(crate) fn push(&mut self, fields: Fields, line: impl FnOnce() -> usize) -> Result<(), EventError> {
        let Fields { process, event_type, f, time, index, node, value_is_list, extra } = fields;
        let Some(event_type) = event_type else {
            return reason("this operation has no `type`; it must be one of invoke, ok, fail and info");
        };
        let f = match f {
            Some(f) => f,
            None if value_is_list => self.txn()?,
            None => {
                return reason(
                    "this operation has no `f`, the function that was called; \
                     only a transaction, whose value is a list, may leave it out",
                );
            }
        };
        if let Some(index) = index.filter(|index| *index >= 0) {
            if index < self.last_index {
                return reason(format!(
                    "index {index} after index {}: operations must stand in the order in which they happened; \
                     sort them, or leave the indices out",
                    self.last_index
                ));
            }
            self.last_index = index;
        }
        let process = match process {
            ProcessField::Known(process) => {
                if !process.is_nemesis() && self.has_processes.replace(true) == Some(false) {
                    return self.mixed_processes_error();
                }
                process
            }
            ProcessField::Absent => {
                if self.has_processes.replace(false) == Some(true) {
                    return self.mixed_processes_error();
                }
                self.anonymous.process(event_type, f, self.builder.written())?
            }
        };
        let process = match self.overlapping.is_empty() {
            true => process,
            false => self.overlapped(process, event_type, f)?,
        };
        if time.is_none() && !process.is_nemesis() && event_type != EventType::Info {
            self.times.first_missing.get_or_insert(self.builder.len());
        }
        let time = time.unwrap_or(self.last_time);
        self.times.decrease |= time < self.last_time;
        self.last_time = time;
        let mut head = EventHead { time, process, event_type, f, node, extra };
        match self.builder.push_head(&mut head) {
            Err(error) => self.overlap(head, error, line()),
            Ok(()) => Ok(()),
        }
    }

    /// A process invokes again although its operation has no completion. Histories made by hand have
    /// that: there a process is but a name. It is accepted if in the end everything has its completion
    /// and it can always be told which; the operations are then processes of their own, so that no
    /// order is claimed but that of events. Otherwise a completion was lost, and that is an error.
    #[cold]
    fn overlap(&mut self, head: EventHead, error: HistoryError, line: usize) -> Result<(), EventError> {
        let HistoryProblem::StillOutstanding { process, outstanding: before } = error.problem else {
            return Err(error.into());
        };
        let (f, value) = self.builder.asked(before);
        let mut outstanding = Outstanding::default();
        if let Some(number) = process.number() {
            outstanding.invoked(number, request(f, value));
        }
        self.overlapping.insert(process, Overlap { outstanding, line, error });
        let process = self.overlapped(process, head.event_type, head.f)?;
        Ok(self.builder.push(EventHead { process, ..head })?)
    }

    /// The process that an event of an overlapping process is given.
    #[cold]
    fn overlapped(
        &mut self,
        process: Process,
        event_type: EventType,
        f: NameId,
    ) -> Result<Process, EventError> {
        let Some(overlap) = self.overlapping.get_mut(&process) else { return Ok(process) };
        let request = request(f, self.builder.written());
        if event_type == EventType::Invoke {
            let number = self.next_synthetic;
            self.next_synthetic = self.next_synthetic.saturating_sub(1);
            overlap.outstanding.invoked(number, request);
            return client(number);
        }
        let number = overlap.outstanding.completed(&request).map_err(|count| {
            EventError::Reason(format!(
                "process {process} has {count} operations outstanding, and it cannot be told which of them this \
                 completes; a process has one operation at a time"
            ))
        })?;
        if overlap.outstanding.requests.is_empty() {
            self.overlapping.remove(&process);
        }
        client(number)
    }

    fn txn(&mut self) -> Result<NameId, HistoryError> {
        match self.txn {
            Some(txn) => Ok(txn),
            None => Ok(*self.txn.insert(self.builder.name(TXN)?)),
        }
    }

    fn mixed_processes_error(&self) -> Result<(), EventError> {
        reason(
            "some operations have a `process` and some have none; \
             either all clients' operations name their process, or none does",
        )
    }
}

fn reason<T>(text: impl Into<String>) -> Result<T, EventError> {
    Err(EventError::Reason(text.into()))
}

/// Operations of a history that does not say who: every operation is a process of its own, so that
/// nothing is claimed but the order of events, and a completion belongs to the one outstanding
/// operation to which it can belong. If there are several, nobody can tell, and it is refused.
#[derive(Default)]
struct Anonymous {
    /// Outstanding ones by function.
    by_f: HashMap<NameId, Outstanding, FastHash>,
    next: u32,
    any_invocation: bool,
}

impl Anonymous {
    fn process(
        &mut self,
        event_type: EventType,
        f: NameId,
        value: ValueRef<'_>,
    ) -> Result<Process, EventError> {
        if event_type == EventType::Invoke {
            let number = self.fresh();
            self.by_f.entry(f).or_default().invoked(number, request(f, value));
            self.any_invocation = true;
            return client(number);
        }
        if !self.any_invocation {
            return client(self.fresh());
        }
        match self.by_f.entry(f).or_default().completed(&request(f, value)) {
            Ok(number) => client(number),
            Err(0) => reason("this completes an operation that nobody has invoked"),
            Err(count) => reason(format!(
                "this operation has no `process`, and it cannot be told which of {count} outstanding ones \
                 it completes; give operations the number of their process"
            )),
        }
    }

    fn fresh(&mut self) -> u32 {
        let number = self.next;
        self.next = self.next.saturating_add(1);
        number
    }
}

/// Outstanding operations of which a completion says only what was asked.
#[derive(Default)]
struct Outstanding {
    by_request: HashMap<Vec<u8>, Vec<u32>, FastHash>,
    requests: HashMap<u32, Vec<u8>, FastHash>,
    /// Exclusive or of their numbers: where there is one, its number.
    sum: u32,
}

impl Outstanding {
    fn invoked(&mut self, number: u32, request: Vec<u8>) {
        self.by_request.entry(request.clone()).or_default().push(number);
        self.requests.insert(number, request);
        self.sum ^= number;
    }

    /// The operation that is completed, which is not outstanding any more.
    ///
    /// # Errors
    /// It may be none of them, or several. How many there are.
    fn completed(&mut self, request: &[u8]) -> Result<u32, usize> {
        let number = match (self.requests.len(), self.by_request.get(request).map(Vec::as_slice)) {
            // The one that it must be, whatever its value is.
            (1, _) => self.sum,
            (_, Some(&[number])) => number,
            (count, _) => return Err(count),
        };
        if let Some(request) = self.requests.remove(&number) {
            self.by_request.remove(&request);
        }
        self.sum ^= number;
        Ok(number)
    }
}

fn client(number: u32) -> Result<Process, EventError> {
    Process::client(number.into())
        .ok_or_else(|| EventError::Reason("too many operations without a process".into()))
}

/// What was asked, which an invocation and its completion both say: function and value, without the
/// results of reads in a transaction.
fn request(f: NameId, value: ValueRef<'_>) -> Vec<u8> {
    let mut asked = f.to_bytes().to_vec();
    let Some(micro_operations) = value.as_list() else {
        asked.extend_from_slice(value.as_bytes());
        return asked;
    };
    for micro_operation in micro_operations {
        match micro_operation.as_triple() {
            Some((f, key, _)) if matches!(f.as_str(), Some("r" | "rp")) => {
                asked.extend_from_slice(f.as_bytes());
                asked.extend_from_slice(key.as_bytes());
            }
            _ => asked.extend_from_slice(micro_operation.as_bytes()),
        }
    }
    asked
}
