//! Performs the tasks of the nemesis on a simulated server.

use std::time::Duration;

use async_trait::async_trait;
use clock::ClockFault;
use disk::{DiskConditions, FsyncError, PowerFailure};
use machines::nodes::local::NO_SERVER;
use machines::nodes::{Answer, Crashed, Node, NodeError, ServerState, Task};
use nix::sys::signal::Signal;
use results::internal::CrashCause;
use serde_json::{Value as Json, json};
use serving::simulator::{DiskFault, Exit, Loss, Process, World};

use crate::faults::simulated::NO_BYTES;

const TAIL_LINES: usize = 10;

pub(super) struct SimulatedNode {
    pub(super) world: World,
    pub(super) server: usize,
    pub(super) name: String,
}

/// The nemesis tells processes apart by their pid.
fn pid(server: usize, process: &Process) -> i32 {
    (server as i32 + 1) * 1_000_000 + process.number.cast_signed()
}

fn cause(exit: Option<&Exit>) -> CrashCause {
    match exit.cloned() {
        Some(Exit::Failed(CrashCause::PANIC_CODE, reason)) => CrashCause::Panic { reason },
        Some(Exit::Failed(code, reason)) => CrashCause::Abort { code, reason },
        _ => CrashCause::signal(Signal::SIGKILL.as_str()),
    }
}

pub(super) fn unexpected_exit(server: usize, process: &Process) -> Crashed {
    Crashed { pid: pid(server, process), process: None, cause: cause(process.exit.as_ref()) }
}

pub(super) fn tail(log: &str) -> String {
    let start = log.rmatch_indices('\n').nth(TAIL_LINES).map_or(0, |(at, _)| at + 1);
    log[start..].trim_end().to_owned()
}

#[async_trait]
impl Node for SimulatedNode {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        let (world, server) = (&self.world, self.server);
        let process = world.process(server);
        let (pid, is_running) = (pid(server, &process), process.is_running());
        let nothing = |reason: &str| Ok(Answer::Nothing(reason.to_owned()));
        let evidence = match task {
            Task::Look => json!(ServerState {
                pid: (process.number > 0).then_some(pid),
                running: is_running,
                stopped: process.is_paused,
                end: process.exit.as_ref().map(|exit| cause(Some(exit)).to_string()),
                ended_by_us: process.exit == Some(Exit::Stopped),
            }),
            Task::Start(_) if is_running => return nothing("the server is already running"),
            Task::Start(spec) => {
                world.start(server, spec.args.get(1..).unwrap_or_default());
                json!({"pid": pid + 1})
            }
            Task::Kill | Task::Terminate { .. } | Task::Pause | Task::Resume if !is_running => {
                return nothing(NO_SERVER);
            }
            // The servers do not handle SIGTERM.
            Task::Kill | Task::Terminate { .. } => {
                world.stop(server, Loss::Nothing);
                json!({"pid": pid, "running": world.process(server).is_running()})
            }
            Task::Pause if process.is_paused => return nothing("the server is already paused"),
            Task::Resume if !process.is_paused => return nothing("the server is not paused"),
            Task::Pause | Task::Resume => {
                if process.is_paused {
                    world.resume(server)
                } else {
                    world.pause(server)
                }
                json!({"pid": pid, "stopped": world.process(server).is_paused})
            }
            Task::Throttle { share } if share < 1.0 && !is_running => return nothing(NO_SERVER),
            Task::Throttle { share } => {
                world.throttle(server, share);
                json!({"share": share})
            }
            Task::Clock(Some(_)) if !is_running => return nothing(NO_SERVER),
            Task::Clock(fault) => {
                world.skew(server, move |since| fault.map_or(0, |fault| offset_ns(fault, since)));
                self.clock_offset()
            }
            Task::ClockOffset => self.clock_offset(),
            Task::LogTail => world.read_log(server, |log, _| json!(tail(log))),
            Task::ReadLog { from } => world.read_log(server, |log, _| {
                let new = from.and_then(|from| log.as_bytes().get(from as usize..)).unwrap_or_default();
                json!({"text": String::from_utf8_lossy(new), "next": log.len()})
            }),
            Task::Disk(conditions) if conditions.read_error > 0.0 || conditions.flip_on_read > 0.0 => {
                return Ok(Answer::Cannot(NO_BYTES.to_owned()));
            }
            Task::Disk(conditions) => {
                json!({"server": {"suffered": world.set_disk(server, disk_fault(&conditions))}})
            }
            Task::PowerFailure(failure @ (PowerFailure::LoseUnsynced | PowerFailure::Torn)) => {
                let loss = if failure == PowerFailure::Torn { Loss::Torn } else { Loss::Unsynced };
                json!({"pid": pid, "lost": {"writes": world.stop(server, loss)}})
            }
            Task::FindData if world.has_data(server) => json!({}),
            Task::FindData => {
                return nothing(
                    "the server has written nothing to its disk, so a wipe would delete nothing; use `kill`",
                );
            }
            Task::Wipe if is_running => {
                return Err(NodeError {
                    node: self.name.clone(),
                    reason: "the server is running; stop it first".to_owned(),
                });
            }
            Task::Wipe => {
                world.stop(server, Loss::Everything);
                json!({"wiped": true})
            }
            _ => {
                return Ok(Answer::Cannot("the simulation does not support this; use real nodes".to_owned()));
            }
        };
        Ok(Answer::Done(evidence))
    }
}

impl SimulatedNode {
    fn clock_offset(&self) -> Json {
        json!({"offset_ms": self.world.clock_offset(self.server) as f64 / 1e6})
    }
}

fn offset_ns(fault: ClockFault, since: Duration) -> i64 {
    let (ns, ms) = (since.as_nanos() as i128, since.as_millis() as u64);
    let offset = match fault {
        ClockFault::Offset { offset_ms } => i128::from(offset_ms) * 1_000_000,
        ClockFault::Jump { by_ms, every_ms } => {
            i128::from(by_ms) * i128::from(ms / every_ms.max(1) + 1) * 1_000_000
        }
        ClockFault::Drift { ppm } => ns * i128::from(ppm) / 1_000_000,
        ClockFault::Strobe { period_ms, .. } if ms / period_ms.max(1) % 2 == 1 => 0,
        ClockFault::Strobe { delta_ms, .. } => i128::from(delta_ms) * 1_000_000,
        ClockFault::Freeze => -ns,
    };
    offset.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

fn disk_fault(conditions: &DiskConditions) -> DiskFault {
    let mut fault = DiskFault::default();
    fault.write_error = if conditions.full { 1.0 } else { conditions.write_error };
    fault.failing_fsyncs = match conditions.fsync_error {
        FsyncError::None => 0,
        FsyncError::Once => 1,
        FsyncError::Always => u64::MAX,
    };
    fault.fsync_delay_us = conditions.fsync_delay_ms.saturating_mul(1000);
    fault.fsync_hangs = conditions.fsync_hangs;
    fault
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_faults_follow_their_definitions() {
        let offset_ms = |fault| offset_ns(fault, Duration::from_millis(250)) / 1_000_000;
        assert_eq!(offset_ms(ClockFault::Jump { by_ms: -10, every_ms: 100 }), -30);
        assert_eq!(offset_ms(ClockFault::Drift { ppm: 100_000 }), 25);
        assert_eq!(offset_ms(ClockFault::Strobe { delta_ms: 7, period_ms: 100 }), 7);
        assert_eq!(offset_ms(ClockFault::Strobe { delta_ms: 7, period_ms: 200 }), 0);
        assert_eq!(offset_ms(ClockFault::Freeze), -250);
    }
}
