//! Faults inside the requests of scenarios. The step has the fault, and the workload names the point.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use calls::{CallPoint, Caught, Ends, Fate, Nature, Order, Stage, Trap};
use checkers::internal::scenarios::{Call, Point};
use tokio::sync::{oneshot, watch};
use workloads::internal::scenarios::Wish;

use super::FaultRunner;
use super::call_points::aim;
use super::outcome::Injection;
use crate::faults::{Step, Trigger};

/// The id of the trap that holds one request of a race. No step has it.
const HOLD: u64 = u64::MAX;

/// A request that is about to be sent.
struct Offer {
    point: Point,
    /// The node that gets it.
    node: String,
    /// Lets it be sent.
    armed: oneshot::Sender<()>,
    has_ended: watch::Receiver<bool>,
}

/// Says that the request has ended when it is dropped, which also happens at its timeout.
pub(crate) struct UnderWay(watch::Sender<bool>);

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.0.send_replace(true);
    }
}

#[derive(Default)]
pub(crate) struct Requests {
    waiting: Mutex<Option<(Wish, oneshot::Sender<Offer>)>>,
    /// Counts the starts and the ends of all faults.
    pub(crate) changes: AtomicU64,
    /// Whether the latest request with a point has reached it.
    pub(crate) is_struck: AtomicBool,
}

impl Requests {
    fn waiting(&self) -> MutexGuard<'_, Option<(Wish, oneshot::Sender<Offer>)>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn wish(&self) -> Option<Wish> {
        self.waiting().as_ref().map(|(wish, _)| wish.clone())
    }

    /// Ends the step that waits.
    pub(crate) fn decline(&self) {
        self.waiting().take();
    }

    /// Gives the waiting step its point, and returns once the request may be sent.
    pub(crate) async fn offer(&self, point: Point, node: &str) -> Option<UnderWay> {
        self.is_struck.store(false, SeqCst);
        let (_, step) = self.waiting().take()?;
        let (armed, is_armed) = oneshot::channel();
        let (end, has_ended) = watch::channel(false);
        let under_way = UnderWay(end);
        step.send(Offer { point, node: node.to_owned(), armed, has_ended }).ok()?;
        is_armed.await.ok().map(|()| under_way)
    }
}

fn call_point(call: &Call, stage: Stage) -> CallPoint {
    let Call { caller, callee, name, occurrence, .. } = call.clone();
    CallPoint { stage, caller, callee, name, occurrence, ..CallPoint::any() }
}

impl FaultRunner {
    pub(crate) fn is_calm(&self) -> bool {
        !self.has_other_fault(HOLD)
    }

    /// Waits until a request reaches the point that the workload has named, and returns its call if it has one.
    /// Fails if the workload has no further point, or the load ends.
    pub(super) async fn catch_request(
        &self,
        step: &mut Step,
        stop: &mut watch::Receiver<bool>,
    ) -> Result<Option<Caught>, Injection> {
        let links = self.call_links();
        let roles = links.exposed_to(step).iter().map(|node| links.role_of(node).to_owned()).collect();
        let wish = Wish { fault: step.placed_label(), roles, needs_call: step.acts_on_one_call() };
        loop {
            let (sender, offered) = oneshot::channel();
            *self.requests.waiting() = Some((wish.clone(), sender));
            let offer = tokio::select! {
                offer = offered => offer.ok(),
                _ = stop.wait_for(|stop| *stop) => None,
            };
            let Some(Offer { point, node, armed, has_ended }) = offer else {
                self.requests.decline();
                let none = "no request reached a call that it can act on; `kill` needs no call";
                return Err(Injection::Skipped(self.call_obstacle().unwrap_or(none).to_owned()));
            };
            let Some(call) = &point.call else {
                let _ = armed.send(());
                tokio::time::sleep(Duration::from_micros(point.delay_us)).await;
                if *has_ended.borrow() {
                    continue;
                }
                aim(step, &Ends { caller: node.clone(), callee: node }, links);
                return Ok(None);
            };
            let point = call_point(call, if point.is_after { Stage::After } else { Stage::Before });
            step.after = Some(Trigger::Call(point.clone()));
            self.order(Order::Arm(step.id, self.trap_of(step, &point))).await;
            let _ = armed.send(());
            if let Ok(caught) = self.catch_call(step, &point, &has_ended).await {
                return Ok(Some(caught));
            }
            step.after = Some(Trigger::Request);
        }
    }

    /// Returns the calls that the user's roles have made since the last time, in their order.
    pub(crate) async fn take_calls(&self) -> Vec<Call> {
        let links = self.call_links();
        let trace = self.order(Order::TakeTrace).await.trace;
        let roles = |it: &Caught| [&it.ends.caller, &it.ends.callee].map(|end| links.role_of(end));
        let mut calls = Vec::new();
        for (at, caught) in trace.iter().enumerate() {
            let [caller, callee] = roles(caught);
            let nature = caught.nature();
            if nature == Nature::Preparation
                || !links.roles.iter().any(|role| role.name == caller && role.is_own)
            {
                continue;
            }
            let point = CallPoint { name: caught.lasting_name().to_owned(), ..CallPoint::any() };
            let alike =
                trace[..=at].iter().filter(|it| roles(it) == [caller, callee] && point.names(&it.call));
            calls.push(Call {
                caller: caller.to_owned(),
                callee: callee.to_owned(),
                occurrence: alike.count() as u32,
                name: point.name,
                may_write: nature != Nature::Read,
                is_unnamed: nature == Nature::Unnamed,
            });
        }
        calls
    }

    /// Sets the trap that holds a request before this call, unless it is set. Returns whether it holds one.
    pub(crate) async fn hold_before(&self, call: &Call) -> bool {
        let all = self.call_links();
        let mut links = all.between_roles();
        links.retain(|ends| {
            all.role_of(&ends.caller) == call.caller && all.role_of(&ends.callee) == call.callee
        });
        self.order(Order::Arm(HOLD, Trap::new(call_point(call, Stage::Before), links))).await.caught.is_some()
    }

    pub(crate) async fn end_hold(&self) {
        self.order(Order::Resolve(HOLD, Fate::Pass)).await;
    }
}
