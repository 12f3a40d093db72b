//! Gathers the evidence for a recovery. One loop serves every wait, and none of them concludes.
//!
//! Each wait is an [`Inquiry`]: it says what could settle its claim, and sends that. The loop adds what they share, the
//! interrupt and the further time before an accusation. `results/src/evidence/` says what the answers show.
//!
//! | module | purpose |
//! |---|---|
//! | `recovery` | the recovery phase: the clients, the parts, bursts of new connections and the nodes |
//! | `final_reads` | the final phase: lagging nodes, missing elements and unfinished jobs |
//! | `first_reads`, `login` | a baseline for rare reads; a new login, before the faults and after them |
//! | `addresses` | new connections to the balancer or the reader of running servers |
//! | `spares`, `witness_keys` | the last state of running servers, and the keys all over the slots of a cluster |
//! | `waits` | records a wait |
//! | `parts` | says which parts must work again after each fault |
//! | `first_delivery` | waits until a service has delivered an element before the load |
//! | `job_reports`, `listing` | what workers report about their jobs, and what clients list |
//! | `broken_rules` | the violations and failed assertions of client programs and workers |

mod addresses;
pub(crate) mod broken_rules;
pub(super) mod final_reads;
pub(super) mod first_delivery;
pub(super) mod first_reads;
pub(super) mod job_reports;
pub(super) mod listing;
pub(super) mod login;
pub(super) mod parts;
pub(crate) mod recovery;
mod spares;
pub(super) mod waits;
pub(super) mod witness_keys;

use std::sync::Arc;
use std::time::Duration;

use machines::interrupt::Interrupt;
use machines::nodes::Cluster;
use results::internal::thresholds::asking::MAX_EXTENSIONS;
use results::internal::{Awaited, Ledger};
use targets::clients::external::Programs;

use super::load::rate::Rate;
use super::load::{Load, LoadError};
use super::patience::Patience;
use super::plan::Plan;
use super::progress::Progress;
use crate::faults::FaultRunner;
use crate::recorder::Recorder;

/// A run whose faults are healed.
#[derive(Clone, Copy)]
pub(super) struct HealedRun<'a> {
    pub(super) plan: &'a Plan,
    pub(super) cluster: &'a Cluster,
    pub(super) runner: &'a Arc<FaultRunner>,
    pub(super) programs: &'a Programs,
    pub(super) recorder: &'a Recorder,
    pub(super) progress: &'a Progress,
    pub(super) interrupt: &'a Interrupt,
    pub(super) patience: &'a Patience,
    pub(super) rate: Rate,
    /// When the recovery phase began.
    pub(super) began: u64,
}

/// Where the claim of a wait stands.
enum Claim<Need> {
    /// Neither more requests nor more time would change it.
    Settled,
    /// This could settle it.
    Open(Need),
    /// Its limit has passed, and the system would be accused for lack of this.
    Broken(Awaited),
}

/// A way to give a system more time before it is accused.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extension {
    /// The user has stated no limit, and a circuit breaker or a backoff may only take long.
    SlowSystem,
    /// A hunt holds its other runs, which may have slowed this one down.
    IdleMachine,
    /// The same, and operations get a longer timeout too.
    IdleMachineAndTimeout,
    /// The run goes back to its first clients, because the added ones may have overloaded the system.
    FewerClients,
}

/// A wait for the evidence of one claim.
trait Inquiry {
    type Need;

    /// It can get each of these once, in this order.
    const EXTENSIONS: &'static [Extension];

    fn claim(&mut self) -> Claim<Self::Need>;

    /// Each call must use up time or tries, so that the wait ends.
    async fn serve(&mut self, need: Self::Need, load: &mut Load) -> Result<(), LoadError>;

    /// Opens a broken claim again, for this long.
    fn extend(&mut self, more: Duration, how: Extension);
}

impl HealedRun<'_> {
    /// Serves the needs of a wait until its claim is no longer open.
    async fn gather<I: Inquiry>(self, inquiry: &mut I, load: &mut Load) -> Result<(), LoadError> {
        let mut extensions = I::EXTENSIONS.iter().copied();
        while !self.interrupt.is_raised() {
            match inquiry.claim() {
                Claim::Settled => break,
                Claim::Open(need) => inquiry.serve(need, load).await?,
                Claim::Broken(awaited) => match self.first_granted(&mut extensions, awaited, load).await {
                    Some((more, how)) => inquiry.extend(more, how),
                    None => break,
                },
            }
        }
        Ok(())
    }

    async fn first_granted(
        self,
        extensions: &mut impl Iterator<Item = Extension>,
        awaited: Awaited,
        load: &mut Load,
    ) -> Option<(Duration, Extension)> {
        for how in extensions {
            let granted = match how {
                // A silent node is no accusation.
                Extension::SlowSystem if awaited == Awaited::FinalReads => None,
                Extension::SlowSystem => self.wait_for_slow_system(),
                Extension::IdleMachine => {
                    self.patience.longer_wait(awaited, self.recorder, self.interrupt).await
                }
                Extension::IdleMachineAndTimeout => {
                    load.longer_wait(self.patience, awaited, self.interrupt).await
                }
                Extension::FewerClients => self.relieve(load),
            };
            if let Some(more) = granted {
                return Some((more, how));
            }
        }
        None
    }

    /// Returns the time since the last healing. The start of the recovery stands for it on servers that have other
    /// users, because their incidents have no known end.
    fn since_healing(self) -> Duration {
        let is_shared = self.plan.backend.kind().capabilities().is_shared();
        let healing = self.recorder.ledger(Ledger::last_healing).filter(|_| !is_shared);
        self.since(healing.unwrap_or(self.began))
    }

    /// Returns what is left of the time that a system gets without a stated limit.
    pub(super) fn slow_time_left(self) -> Duration {
        self.plan.slow_limit.saturating_sub(self.since_healing())
    }

    fn wait_for_slow_system(self) -> Option<Duration> {
        let left = Some(self.slow_time_left()).filter(|left| !left.is_zero())?;
        self.progress.println(&format!(
            "the system has not recovered yet; waiting up to {} s more, because no --recovery-limit is given",
            left.as_secs() + 1
        ));
        Some(left)
    }

    /// Returns for how long the system may go on shedding load, if the added clients may have caused that.
    fn relieve(self, load: &mut Load) -> Option<Duration> {
        if !load.may_have_overloaded() || self.interrupt.is_raised() {
            return None;
        }
        let count = self.plan.first_clients;
        let limit = self.plan.recovery_limit.saturating_mul(MAX_EXTENSIONS);
        self.progress
            .println(&format!("the system sheds load; waiting up to {limit:?} more, with {count} clients"));
        load.use_clients(count);
        Some(limit)
    }

    /// Returns the time since this one of the history.
    fn since(self, time: u64) -> Duration {
        Duration::from_nanos(self.recorder.now().saturating_sub(time))
    }

    /// Returns `None` at an interrupt.
    async fn unless_interrupted<T>(self, task: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.interrupt.raised() => None,
            result = task => Some(result),
        }
    }
}
