//! Answers the requests of the user's tests, in place of a schedule.
//!
//! | module | purpose |
//! |---|---|
//! | `addresses` | the addresses at which a test reaches the nodes |
//! | `faults` | injects and heals a test's faults, and waits for recovery |
//! | `contact` | whether a fault has touched the test |
//! | `each_call` | repeats a test with a fault at each call of a block |
//! | `call_list` | the calls of a test, for its report |
//! | `test_cases` | the beginning and the end of a test |
//! | `excerpt` | judges and stores the part of a shared run that one test took |

mod addresses;
mod call_list;
mod contact;
mod each_call;
mod excerpt;
mod faults;
mod test_cases;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use machines::backend::Links;
use machines::interrupt::Interrupt;
use machines::nodes::Cluster;
use serde_json::{Value as Json, json};
use targets::internal::Entrance;
use targets::proxy::Proxy;
use thiserror::Error;
use tokio::runtime::Handle;

use super::settle::Settled;
use crate::engine::lookup::PlanError;
use crate::engine::plan::Plan;
use crate::engine::plan::driven::Driven;
use crate::engine::progress::Progress;
use crate::engine::test_link::protocol::{Operation, Request, VERSION};
use crate::faults::FaultRunner;
use crate::faults::runner::expected_crashes::ExpectedCrashes;
use crate::recorder::Recorder;

/// Why a request was not carried out, with the remedy.
#[derive(Debug, Error)]
#[error("{0}")]
struct Refusal(String);

impl From<PlanError> for Refusal {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::Fault(error) => Refusal(error.to_string()),
            other => Refusal(other.to_string()),
        }
    }
}

fn refuse<T>(reason: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal(reason.into()))
}

/// A deployed system that takes requests.
pub(super) struct Session<'a> {
    pub(super) plan: &'a Plan,
    pub(super) driven: &'a Driven,
    pub(super) cluster: &'a Cluster,
    pub(super) links: &'a dyn Links,
    pub(super) expected_crashes: &'a ExpectedCrashes,
    pub(super) runner: &'a Arc<FaultRunner>,
    pub(super) proxy: Option<&'a Arc<Proxy>>,
    pub(super) recorder: &'a Recorder,
    pub(super) progress: &'a Progress,
    pub(super) settled: &'a Settled<'a>,
    pub(super) fault_runtime: &'a Handle,
    pub(super) state: RefCell<State>,
}

#[derive(Default)]
pub(super) struct State {
    test: Option<test_cases::Running>,
    /// Those since the beginning of the test.
    faults: Vec<faults::TestFault>,
    /// The ports that tests have asked for by number, with their nodes. Recovery waits for them too.
    named_ports: BTreeMap<(String, u16), Rc<Entrance>>,
    /// The nodes whose addresses the tests have.
    addressed: BTreeSet<String>,
    /// What is wrong with the test's faults, as far as no error has told it.
    misses: Vec<faults::Miss>,
    /// Whether the test has given up all its faults and not gone on, as a library does for one that is skipped.
    is_abandoned: bool,
    each_call: Option<each_call::EachCall>,
    tests_begun: u64,
    next_fault: u64,
    /// Whether a fault or a failure has occurred since all faults were last healed.
    is_disturbed: bool,
}

impl Session<'_> {
    /// Takes requests until one needs the end of the run, or the run is interrupted. Ends the faults of the tests.
    pub(super) async fn serve(&self, interrupt: &Interrupt) {
        tokio::select! {
            biased;
            () = interrupt.raised() => {}
            () = self.take_requests() => {}
        }
        self.end_faults().await;
    }

    /// Requests overlap, so that a test which has timed out in a wait can still be ended.
    async fn take_requests(&self) {
        let link = &self.driven.link;
        let start = link.notes().waiting.take();
        if let Some(start) = start {
            let version = env!("CARGO_PKG_VERSION");
            link.answer(
                start.id,
                &json!({"protocol": VERSION, "version": version, "nodes": self.plan.nodes}),
            );
        }
        let mut under_way = FuturesUnordered::new();
        loop {
            let request = tokio::select! {
                biased;
                Some(()) = under_way.next() => continue,
                request = link.next() => request,
            };
            // The interrupt follows.
            let Some(request) = request else { return std::future::pending().await };
            if matches!(request.operation, Operation::Verdict) && !self.driven.has_workload() {
                link.refuse(request.id, &"there is no verdict without a workload; set the option `workload`");
            } else if request.operation.ends_run() {
                drop(under_way);
                let faults = self.record_end(&request.operation).await;
                link.notes().last_faults = faults;
                link.notes().waiting = Some(request);
                return;
            } else {
                under_way.push(self.answer(request));
            }
        }
    }

    async fn answer(&self, Request { id, operation }: Request) {
        use Operation::{Block, Heal, Inject, Leave, Recover};
        let is_about_fault =
            matches!(operation, Inject { .. } | Heal { .. } | Recover | Block { .. } | Leave { .. });
        let result: Result<Json, Refusal> = match operation {
            Operation::Begin { name } => self.begin(&name).await,
            Operation::Address { name } => self.address(name.as_deref().unwrap_or_default()).await,
            Operation::Inject { fault, when } => self.inject(fault.trim(), when.as_deref()).await,
            Operation::Heal { fault, aborted: true } => self.abort(fault).await,
            Operation::Heal { fault, aborted: false } => self.heal(fault).await,
            Operation::Recover => self.recover().await,
            Operation::Block { faults, spelling } => self.enter_block(faults.as_deref(), spelling).await,
            Operation::Leave { error } => self.leave_block(error).await,
            Operation::Trial { failure, hung } => self.end_trial(failure, hung).await,
            Operation::End { .. } => self.end(&operation).await,
            Operation::Start { .. } | Operation::Verdict | Operation::Stop => {
                refuse("the run has started already")
            }
        };
        match result {
            Ok(result) => self.driven.link.answer(id, &result),
            Err(refusal) if is_about_fault => {
                self.driven.link.complain(id, &self.plan.secrets().mask(&refusal.0))
            }
            Err(refusal) => self.driven.link.refuse(id, &self.plan.secrets().mask(&refusal.0)),
        }
    }
}
