//! Writes a stored run of one register by hand, and checks it. Times are in ms.

use std::ops::Range;

use serde_json::{Value as Json, json};

use crate::program::{TestDir, finish, stormglass};

const MS: u64 = 1_000_000;
const CLIENTS: u64 = 4;
const FIRST_STEADY_PROCESS: u64 = 1_000_000_000;
pub const LOAD_END: u64 = 60_000;

#[derive(Clone, Copy)]
pub enum Answer {
    Ok(u64),
    Fail(u64),
    /// A quick failure with this error.
    Error(&'static str),
    Contention,
    ClientDown,
    /// The client sends nothing.
    Idle,
}

pub const OK: Answer = Answer::Ok(1);
pub const FAIL: Answer = Answer::Fail(1);

/// An operation that a client is about to send.
pub struct Turn {
    pub time: u64,
    pub client: u64,
    pub is_read: bool,
}

pub struct Stored {
    plan: Json,
    events: Vec<Json>,
    node: fn(&Turn) -> String,
    change: fn(&Turn) -> &'static str,
    free_at: [u64; CLIENTS as usize],
}

impl Stored {
    /// The clients use two nodes of `api`, which uses `db` and `cache`.
    pub fn with_limit(limit: Json) -> Self {
        let roles = json!([
            {"name": "api", "nodes": ["api-1", "api-2"], "is_own": true},
            {"name": "db", "nodes": ["db-1"]},
            {"name": "cache", "nodes": ["cache-1"]},
        ]);
        let plan = json!({
            "format": 1, "target": "shop", "workload": "register", "concurrency": CLIENTS, "limits": [limit],
            "nodes": ["api-1", "api-2", "db-1", "cache-1"], "roles": roles,
        });
        let node = |turn: &Turn| format!("api-{}", turn.client % 2 + 1);
        let stored =
            Stored { plan, events: Vec::new(), node, change: |_| "write", free_at: [0; CLIENTS as usize] };
        let phases = [(0, "load"), (LOAD_END, "heal"), (LOAD_END, "recovery"), (2 * LOAD_END, "final-reads")];
        let stored =
            phases.into_iter().fold(stored, |it, (at, name)| it.event(at, "phase", json!({"phase": name})));
        stored.event(2 * LOAD_END, "recovery", json!({"recovered": true})).event(
            3 * LOAD_END,
            "phase",
            json!({"phase": "done"}),
        )
    }

    pub fn with_built_in_clients(mut self) -> Self {
        self.plan["built_in_clients"] = true.into();
        self
    }

    pub fn with_plan(mut self, field: &str, value: Json) -> Self {
        self.plan[field] = value;
        self
    }

    /// Odd clients send `cas` in place of `write`.
    pub fn with_two_changes(self) -> Self {
        self.changing_by(|turn| if turn.client % 2 == 1 { "cas" } else { "write" })
    }

    /// Sends `write` or `cas` as the change of each turn.
    pub fn changing_by(self, change: fn(&Turn) -> &'static str) -> Self {
        Stored { change, ..self }
    }

    /// Makes `write` an operation that the user has defined.
    pub fn with_custom_operations(self) -> Self {
        self.event(0, "operations", json!({"custom": true, "read_only": []}))
    }

    pub fn without_phases(mut self, names: &[&str]) -> Self {
        self.events.retain(|event| !names.iter().any(|name| event["value"]["phase"] == *name));
        self
    }

    pub fn without_recovery(mut self) -> Self {
        self.events.retain(|event| event["f"] != "recovery");
        self
    }

    /// A restart policy answers the exit.
    pub fn exit(self, node: &str, at: u64, code: u8) -> Self {
        let status = format!("exit code {code}");
        self.event(at, "crash", json!({"node": node, "status": status, "log_tail": "", "is_restarted": true}))
    }

    pub fn answered_by(self, node: fn(&Turn) -> String) -> Self {
        Stored { node, ..self }
    }

    pub fn event(mut self, at: u64, f: &str, value: Json) -> Self {
        self.events
            .push(json!({"time": at * MS, "process": "nemesis", "type": "info", "f": f, "value": value}));
        self
    }

    pub fn stall(self, span: Range<u64>) -> Self {
        self.event(span.end, "harness-stall", json!({"began": span.start * MS}))
    }

    /// `value` has the nodes or the grudge.
    pub fn fault(mut self, class: &str, span: Range<u64>, mut value: Json) -> Self {
        value["id"] = self.events.len().into();
        for (at, action, outcome) in [(span.start, "install", "installed"), (span.end, "heal", "healed")] {
            value["action"] = action.into();
            self = self.event(at, class, value.clone());
            self.events.last_mut().unwrap()["outcome"] = outcome.into();
        }
        self
    }

    pub fn kill(self, node: &str, span: Range<u64>) -> Self {
        self.fault("kill", span, json!({"nodes": [node]}))
    }

    /// A kill whose injection and healing take these times.
    pub fn slow_kill(self, node: &str, injection: Range<u64>, healing: Range<u64>) -> Self {
        let mut run = self.kill(node, injection.end..healing.end);
        let [install, heal] = run.events.last_chunk_mut().unwrap();
        install["value"]["began"] = (injection.start * MS).into();
        install["evidence"] = json!({"confirmed_after_ms": injection.end - injection.start});
        heal["value"]["began"] = (healing.start * MS).into();
        run
    }

    /// Submits a job at `at`, which `worker-1` finishes in one attempt.
    pub fn job(mut self, at: u64, attempt: Range<u64>) -> Self {
        for (time, kind) in [(at, "invoke"), (at + 1, "ok")] {
            self.events
                .push(json!({"time": time * MS, "process": 0, "type": kind, "f": "submit", "value": at}));
        }
        let report = |state| json!({"job": at, "attempt": at, "node": "worker-1", "state": state});
        self.event(attempt.start, "job", report("started")).event(attempt.end, "job", report("done"))
    }

    /// Ten operations per second throughout the load.
    pub fn load(self, answer: impl Fn(&Turn) -> Answer) -> Self {
        self.traffic(0..LOAD_END, 100, answer)
    }

    /// The clients take turns, and every third operation is a read. A busy client misses its turn.
    pub fn traffic(mut self, span: Range<u64>, every: usize, answer: impl Fn(&Turn) -> Answer) -> Self {
        for (number, time) in (0..).zip(span.step_by(every)) {
            let turn = Turn { time, client: number % CLIENTS, is_read: number % 3 == 2 };
            let answer = answer(&turn);
            let (kind, latency, cause) = match answer {
                _ if self.free_at[turn.client as usize] > time => continue,
                Answer::Idle => continue,
                Answer::Ok(latency) => ("ok", latency, None),
                Answer::Fail(latency) => ("fail", latency, Some("unserved")),
                Answer::Error(_) => ("fail", 1, Some("unserved")),
                Answer::Contention => ("fail", 1, Some("contention")),
                Answer::ClientDown => ("fail", 1, Some("client-down")),
            };
            self.free_at[turn.client as usize] = time + latency;
            let f = if turn.is_read { "read" } else { (self.change)(&turn) };
            let mut event = json!({"time": time * MS, "process": turn.client, "type": "invoke", "f": f, "value": ["k", 1]});
            if turn.is_read {
                event["value"][1] = Json::Null;
            } else if f == "cas" {
                event["value"][1] = json!([1, 1]);
            }
            self.events.push(event.clone());
            event["time"] = ((time + latency) * MS).into();
            event["type"] = kind.into();
            event["node"] = (self.node)(&turn).into();
            if let Some(cause) = cause {
                event["outcome"] = cause.into();
                event["error"] = if let Answer::Error(text) = answer { text } else { "HTTP 500" }.into();
            } else if turn.is_read {
                event["value"][1] = 1.into();
            }
            self.events.push(event);
        }
        self
    }

    /// The steady client reads at each node in turn, five times a second. `latency` gets the time of a request.
    pub fn steady(mut self, latency: impl Fn(u64) -> u64) -> Self {
        let mut free_at = Vec::new();
        for (turn, time) in (0..).zip((1050..LOAD_END).step_by(200)) {
            let client = turn % 2;
            let is_free = |ordinal: &u64| {
                !free_at.iter().any(|it: &(u64, u64, u64)| (it.0, it.1) == (client, *ordinal) && it.2 > time)
            };
            let Some(ordinal) = (0..4).find(is_free) else { continue };
            let end = time + latency(time);
            free_at.push((client, ordinal, end));
            let process = FIRST_STEADY_PROCESS + ordinal * CLIENTS + client;
            let node = format!("api-{}", client + 1);
            self.events.extend([
                json!({"time": time * MS, "process": process, "type": "invoke", "f": "read", "value": ["k", null]}),
                json!({"time": end * MS, "process": process, "type": "ok", "f": "read", "value": ["k", 1], "node": node}),
            ]);
        }
        self
    }

    /// Adds the final reads.
    pub fn check(mut self) -> Checked {
        if self.plan["workload"] == "register" {
            self = self.traffic(3 * LOAD_END - 300..3 * LOAD_END, 100, |_| OK);
        }
        let dir = TestDir::new();
        self.events.sort_by_key(|event| event["time"].as_u64());
        dir.file("history.jsonl", &String::from_iter(self.events.iter().map(|event| format!("{event}\n"))));
        dir.file("plan.json", &self.plan.to_string());
        Checked(finish(stormglass(["check", "--json", dir.path().to_str().unwrap()])).json())
    }
}

pub struct Checked(pub Json);

impl Checked {
    #[track_caller]
    fn assert(self, code: u8, status: &str) -> Self {
        let limits = &self.0["checkers"]["limits"];
        let actual = (&self.0["exit_code"], &limits["details"]["limits"][0]["status"]);
        assert_eq!(actual, (&code.into(), &status.into()), "{} {limits:#}", self.0["reason"]);
        self
    }

    #[track_caller]
    pub fn assert_kept(self) -> Self {
        self.assert(0, "kept")
    }

    #[track_caller]
    pub fn assert_untested(self) -> Self {
        self.assert(0, "untested").says("explanation", "Not claimed")
    }

    #[track_caller]
    pub fn assert_broken(self, anomaly: &str) -> Self {
        assert_eq!(self.0["failures"][0]["name"], anomaly, "{:#}", self.0["checkers"]["limits"]);
        self.assert(1, "broken")
    }

    /// A search passes such a run.
    #[track_caller]
    pub fn assert_stalled(self) {
        assert_eq!((&self.0["failures"], &self.0["gaps"]), (&json!([]), &json!(["undecided"])));
        self.assert(2, "stalled");
    }

    #[track_caller]
    pub fn assert_unproven(self) -> Self {
        assert_eq!((&self.0["failures"], &self.0["gaps"]), (&json!([]), &json!(["undecided"])));
        self.assert(2, "unproven")
    }

    /// For a run whose exit code has other reasons.
    #[track_caller]
    pub fn has_status(self, status: &str) {
        let limits = &self.0["checkers"]["limits"];
        assert_eq!(limits["details"]["limits"][0]["status"], status, "{limits:#}");
    }

    #[track_caller]
    pub fn says(self, field: &str, text: &str) -> Self {
        assert!(self.0[field].to_string().contains(text), "`{text}` is not in {:#}", self.0[field]);
        self
    }
}

/// Gives this answer within the span, and otherwise succeeds at once.
pub fn during(span: Range<u64>, answer: Answer) -> impl Fn(&Turn) -> Answer {
    move |turn| if span.contains(&turn.time) { answer } else { OK }
}
