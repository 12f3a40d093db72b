//! One command fault on one node: `seen`, `begin`, `seen`, and later `end`, `seen`.

use std::time::Duration;

use serde_json::{Value as Json, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::shell::{Output, Shell};

/// The pause between two executions of `seen`.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long an effect may still appear after the load has ended.
const LAST_WAIT: Duration = Duration::from_secs(2);

pub(super) struct Execution {
    pub(super) node: Option<String>,
    shell: Shell,
    /// The output of `seen` before `begin`.
    baseline: Vec<u8>,
    /// Whether `begin` failed and no effect was seen.
    has_failed: bool,
    evidence: serde_json::Map<String, Json>,
}

impl Execution {
    pub(super) fn new(node: Option<String>, shell: Shell) -> Self {
        Execution { node, shell, baseline: Vec::new(), has_failed: false, evidence: serde_json::Map::new() }
    }

    pub(super) fn name(&self) -> &str {
        &self.shell.fault.name
    }

    /// Returns the results of the scripts since the last call.
    pub(super) fn take_evidence(&mut self) -> Json {
        self.evidence.extend(self.node.as_ref().map(|node| ("node".to_owned(), json!(node))));
        std::mem::take(&mut self.evidence).into()
    }

    /// Checks that `seen` can tell the effect of `begin` from the present state.
    pub(super) async fn prepare(&mut self) -> Result<(), String> {
        let Some(seen) = self.shell.fault.seen.clone() else { return Ok(()) };
        let before = self.run("before", &seen).await;
        if !self.shell.fault.compares_output {
            return match self.shows_fault(&before) {
                Some(false) => Ok(()),
                Some(true) => Err("`seen` succeeds before `begin`, so it cannot show an effect".to_owned()),
                None => Err(before.describe("seen")),
            };
        }
        if self.shows_fault(&before).is_none() {
            return Err(format!("there is no output to compare before `begin`; {}", before.describe("seen")));
        }
        self.baseline = before.printed;
        sleep(POLL_INTERVAL).await;
        match self.shows_fault(&self.shell.run(&seen).await) {
            Some(false) => Ok(()),
            _ => Err("the output of `seen` changes before `begin`, so it cannot show an effect".to_owned()),
        }
    }

    /// Runs `begin` and waits for its effect. The error says why the effect is unconfirmed.
    pub(super) async fn begin(&mut self, stop: &watch::Receiver<bool>) -> Result<(), String> {
        let fault = self.shell.fault.clone();
        self.shell.set_end_due(true);
        let begun = self.run("begin", &fault.begin).await;
        // A command can fail because it worked, as when `ssh HOST reboot` loses its connection
        // and exits with 255.
        let within =
            if matches!(begun.exit_code, None | Some(0 | 255)) { fault.seen_within } else { Duration::ZERO };
        let observed = match &fault.seen {
            Some(seen) => self.wait_for(true, seen, within, Some(stop)).await.map_err(|last| {
                format!("no effect was seen; {}; {}", begun.describe("begin"), last.describe("seen"))
            }),
            None => Err(format!("[fault.{}] has no `seen` command", fault.name)),
        };
        self.has_failed = observed.is_err() && !begun.succeeded();
        if self.has_failed { Err(begun.describe("begin")) } else { observed }
    }

    /// Runs `end` and waits until the effect is gone. The error says why the fault may remain.
    pub(super) async fn end(&mut self) -> Result<(), String> {
        let fault = self.shell.fault.clone();
        let Some(end) = &fault.end else { return Ok(()) };
        let ended = self.run("end", end).await;
        // A changed output, such as the id of a restarted server, does not change back.
        let condition = fault.seen.as_ref().filter(|_| !fault.compares_output);
        // `end` may fail because a failed `begin` left nothing to undo. Only `seen` can confirm that.
        let may_fail = self.has_failed && condition.is_some();
        if !ended.succeeded() && !may_fail {
            return Err(ended.describe("end"));
        }
        if let Some(seen) = condition {
            let gone = self.wait_for(false, seen, fault.seen_within, None).await;
            gone.map_err(|last| format!("{:?} after `end`, {}", fault.seen_within, last.describe("seen")))?;
        }
        self.shell.set_end_due(false);
        Ok(())
    }

    /// Leaves a fault that `end` does not heal to the user.
    pub(super) fn abandon(self) {
        self.shell.set_end_due(false);
    }

    /// Runs `seen` until it shows the `wanted` state. The error is its last output.
    async fn wait_for(
        &mut self,
        wanted: bool,
        seen: &str,
        within: Duration,
        stop: Option<&watch::Receiver<bool>>,
    ) -> Result<(), Box<Output>> {
        let mut deadline = Instant::now() + within;
        loop {
            let output = self.run("seen", seen).await;
            if self.shows_fault(&output) == Some(wanted) {
                return Ok(());
            }
            // An `end` that runs before a slow effect appears would not undo it.
            if self.shell.fault.end.is_none() && stop.is_some_and(|stop| *stop.borrow()) {
                deadline = deadline.min(Instant::now() + LAST_WAIT);
            }
            if Instant::now() >= deadline {
                return Err(Box::new(output));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Interprets a result of `seen`. Returns `None` if the script itself did not work.
    fn shows_fault(&self, seen: &Output) -> Option<bool> {
        if self.shell.fault.compares_output {
            return (seen.succeeded() && !seen.printed.is_empty()).then(|| seen.printed != self.baseline);
        }
        // The shell uses 126 and above for missing programs and signals, and `ssh` for its own errors.
        seen.exit_code.filter(|code| *code < 126).map(|code| code == 0)
    }

    async fn run(&mut self, label: &str, script: &str) -> Output {
        let output = self.shell.run(script).await;
        self.evidence.insert(label.to_owned(), json!(output));
        output
    }
}
