//! A register with a seeded bug, which knows the answers that a correct one would not have given.

use std::fmt::Write;

const CLIENTS: usize = 5;
const OPERATIONS: usize = 60;
/// The percentage of changes whose outcome stays unknown.
const UNCERTAIN: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// Now and then, a read returns one of the three values before the current one.
    StaleRead,
    /// The node `n3` is one change behind for a while, and answers reads itself.
    LaggingNode,
    /// Now and then, a change is acknowledged and not applied.
    LostWrite,
    /// Now and then, a cas succeeds although the register has another value.
    BlindCas,
}

pub(super) const BUGS: [Bug; 4] = [Bug::StaleRead, Bug::LaggingNode, Bug::LostWrite, Bug::BlindCas];

/// The events of a run, and the positions at which the operations with wrong answers were invoked.
pub(super) struct Run {
    pub(super) lines: String,
    pub(super) wrong: Vec<usize>,
}

/// The value 0 stands for an empty register.
#[derive(Clone, Copy)]
enum Request {
    Read,
    Write(usize),
    Cas(usize, usize),
}

#[derive(Clone, Copy)]
struct Pending {
    call: usize,
    request: Request,
    /// The type of the completion and the value that was read, once the server has handled the request.
    answer: Option<(&'static str, usize)>,
}

struct Store {
    bug: Bug,
    random: u64,
    /// The values that the register has held.
    held: Vec<usize>,
    /// What a correct register would hold after the same acknowledgements.
    right: usize,
    events: usize,
    run: Run,
}

/// Runs five clients. With `repeats`, they write only five different values.
pub(super) fn simulate(bug: Bug, repeats: bool, seed: u64) -> Run {
    let run = Run { lines: String::new(), wrong: Vec::new() };
    let mut store = Store { bug, random: seed, held: vec![0], right: 0, events: 0, run };
    let mut pending: [Option<Pending>; CLIENTS] = [None; CLIENTS];
    let mut processes: [usize; CLIENTS] = std::array::from_fn(|client| client);
    let mut written = vec![0];
    // An operation takes three steps: its invocation, its effect and its answer.
    for _ in 0..3 * OPERATIONS {
        let client = store.below(CLIENTS);
        pending[client] = match pending[client] {
            None => {
                let new = if repeats { 1 + store.below(5) } else { written.len() };
                let expected = written[written.len() - 1 - store.below(written.len().min(3))];
                let request = match store.below(4) {
                    0 => Request::Write(new),
                    1 => Request::Cas(expected, new),
                    _ => Request::Read,
                };
                written.extend((!matches!(request, Request::Read)).then_some(new));
                let call = store.record(processes[client], "invoke", request, 0);
                Some(Pending { call, request, answer: None })
            }
            Some(it @ Pending { answer: None, .. }) => {
                Some(Pending { answer: Some(store.handle(client, it)), ..it })
            }
            Some(Pending { request, answer: Some((kind, read)), .. }) => {
                store.record(processes[client], kind, request, read);
                processes[client] += if kind == "info" { CLIENTS } else { 0 };
                None
            }
        };
    }
    store.run
}

impl Store {
    /// SplitMix64, which gives the same runs on every machine.
    fn below(&mut self, limit: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.random;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) >> 33) as usize % limit
    }

    fn strikes(&mut self, bug: Bug, percent: usize) -> bool {
        self.bug == bug && self.below(100) < percent
    }

    fn before(&self, changes: usize) -> usize {
        self.held[self.held.len().saturating_sub(changes + 1)]
    }

    fn handle(&mut self, client: usize, Pending { call, request, .. }: Pending) -> (&'static str, usize) {
        let (expected, new) = match request {
            Request::Read => return ("ok", self.read(client, call)),
            Request::Write(new) => (None, new),
            Request::Cas(expected, new) => (Some(expected), new),
        };
        let is_uncertain = self.below(100) < UNCERTAIN;
        let matches = expected.is_none_or(|expected| expected == self.before(0));
        let succeeds = matches || self.strikes(Bug::BlindCas, 15);
        if !succeeds || is_uncertain && self.below(2) == 0 {
            return (if is_uncertain { "info" } else { "fail" }, 0);
        }
        let is_lost = !is_uncertain && self.strikes(Bug::LostWrite, 6);
        let should_succeed = expected.is_none_or(|expected| expected == self.right);
        if is_lost || !should_succeed {
            self.run.wrong.push(call);
        }
        if should_succeed || !is_uncertain {
            self.right = new;
        }
        if !is_lost {
            self.held.push(new);
        }
        (if is_uncertain { "info" } else { "ok" }, 0)
    }

    fn read(&mut self, client: usize, call: usize) -> usize {
        let lags = self.bug == Bug::LaggingNode && client % 3 == 2 && (40..80).contains(&self.events);
        let behind = if self.strikes(Bug::StaleRead, 5) { 1 + self.below(3) } else { usize::from(lags) };
        let value = self.before(behind);
        if value != self.right {
            self.run.wrong.push(call);
        }
        value
    }

    /// Returns the position of the event.
    fn record(&mut self, process: usize, kind: &str, request: Request, read: usize) -> usize {
        let text = |value: usize| if value == 0 { "null".to_owned() } else { value.to_string() };
        let (f, value) = match request {
            Request::Read => ("read", text(read)),
            Request::Write(new) => ("write", text(new)),
            Request::Cas(expected, new) => ("cas", format!("[{},{new}]", text(expected))),
        };
        let (time, node) = (self.events * 1_000_000, process % CLIENTS % 3 + 1);
        let _ = writeln!(
            self.run.lines,
            r#"{{"time":{time},"process":{process},"type":"{kind}","f":"{f}","value":{value},"node":"n{node}"}}"#
        );
        self.events += 1;
        self.events - 1
    }
}
