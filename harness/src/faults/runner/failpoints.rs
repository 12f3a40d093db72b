//! Crashes servers at named points in their code.

use std::time::Duration;

use machines::nodes::cluster::futures_all;
use machines::nodes::process::describe_signal;
use machines::nodes::{ServerState, Task};
use nix::sys::signal::Signal;
use results::internal::CrashCause;
use serde_json::{Value as Json, json};
use targets::NodeAddress;
use tokio::sync::watch;
use tokio::time::Instant;

use super::FaultRunner;
use super::expected_crashes::CrashScope;
use super::outcome::Injection;

/// How often an armed server is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const EXITED_ELSEWHERE: &str = "the server exited for another reason before it reached the failpoint";

impl FaultRunner {
    /// Arms the failpoint on these servers and waits until they crash. Servers that have not reached it
    /// by the deadline are disarmed.
    pub(super) async fn arm(
        &self,
        id: u64,
        nodes: &[String],
        point: &str,
        deadline: Instant,
        stop: &watch::Receiver<bool>,
    ) -> Injection {
        let scope = CrashScope::End(CrashCause::signal(Signal::SIGKILL.as_str()));
        self.expected_crashes.begin(id, nodes, &format!("the failpoint `{point}` was armed"), &scope);
        let is_late = || Instant::now() >= deadline || *stop.borrow();
        let died = nodes.iter().map(async |name| {
            let crash = self.crash_at(name, point, is_late).await;
            if let Ok((pid, _)) = &crash {
                // Do this now, because the step's other servers may take much longer.
                self.processes.hold_down(id, name, *pid);
            }
            crash
        });
        let died = futures_all(died).await;
        let (mut evidence, mut reasons) = (Vec::new(), Vec::new());
        for (name, crash) in nodes.iter().zip(died) {
            match crash {
                Ok((_, seen)) => evidence.push(seen),
                Err(reason) => {
                    self.expected_crashes.withdraw(id, name);
                    reasons.push(reason);
                }
            }
        }
        if evidence.is_empty() {
            return Injection::Skipped(reasons.into_iter().next().unwrap_or_default());
        }
        Injection::Installed(json!({"nodes": evidence}))
    }

    async fn crash_at(
        &self,
        name: &String,
        point: &str,
        is_late: impl Fn() -> bool,
    ) -> Result<(i64, Json), String> {
        let state = async || self.cluster.server_state(name).await.map_err(|error| error.to_string());
        let before = state().await?;
        let Some(pid) = before.pid.filter(|_| before.running) else {
            return Err(machines::nodes::local::NO_SERVER.to_owned());
        };
        if before.stopped {
            return Err("the server is paused and cannot receive the failpoint in time".to_owned());
        }
        let address = self.cluster.addresses().iter().find(|address| address.name.as_str() == name.as_str());
        let address = address.ok_or_else(|| format!("unknown node `{name}`"))?;
        let target = self.cluster.adapter();
        let failpoints = target.capabilities().failpoints;
        let failpoints = failpoints.ok_or_else(|| format!("{} has no failpoint {point:?}", target.name()))?;
        // A busy server can reach the failpoint before it confirms the request, so watch it after an
        // error too.
        let unconfirmed = failpoints.arm(address, point).await.err();
        let died = |now: &ServerState| match &now.end {
            _ if now.pid != Some(pid) => Some(Err(EXITED_ELSEWHERE.to_owned())),
            Some(_) if now.ended_by_us => Some(Err(EXITED_ELSEWHERE.to_owned())),
            // A failpoint exits with SIGKILL. Any other status, such as a panic, is a different crash.
            Some(end) if *end != describe_signal(Signal::SIGKILL) => Some(Err(EXITED_ELSEWHERE.to_owned())),
            Some(end) => {
                Some(Ok((pid.into(), json!({"node": name, "pid": pid, "point": point, "end": end}))))
            }
            None => None,
        };
        while !is_late() {
            if let Some(crash) = died(&state().await?) {
                return crash;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.disarm(failpoints, name, address).await?;
        // The server may have crashed while it was being disarmed.
        match died(&state().await?) {
            Some(Ok(crash)) => Ok(crash),
            _ => Err(unconfirmed.unwrap_or_else(|| format!("the server did not reach `{point}` in time"))),
        }
    }

    /// Disarms the failpoint. An unresponsive server is restarted instead, so that it cannot crash there
    /// later.
    async fn disarm(
        &self,
        failpoints: &dyn targets::adapter::Failpoints,
        name: &str,
        address: &NodeAddress,
    ) -> Result<(), String> {
        let is_down = async || self.cluster.server_state(name).await.is_ok_and(|state| !state.running);
        if failpoints.disarm(address).await.is_ok() || is_down().await {
            return Ok(());
        }
        self.cluster.perform(name, Task::Kill).await.map_err(|error| error.to_string())?;
        if self.processes.is_held_down(name) {
            return Ok(());
        }
        self.processes.start_one(name).await.map(drop).map_err(|failed| failed.line())
    }
}
