//! Membership changes. The current members choose the next membership with one Paxos instance per epoch
//! (Lamport, "Paxos Made Simple", 2001), so only one of two concurrent changes can win.
//!
//! A request succeeds only once a later epoch contains the change, even if the membership already
//! matches. This prevents an earlier, abandoned request from taking effect afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::Rng;
use serde::{Deserialize, Serialize};
use serving::{Envelope, NodeId, Token, Write};
use tracing::info;

use super::layout::{View, Views};
use super::transfer::{RETRY_INTERVAL, Transfer};
use super::{Message, Node, on_disk};
use crate::api::{Failure, Response};
use crate::bugs::Bug;

/// The time limit for a membership request.
const CHANGE_LIMIT: Duration = Duration::from_secs(5);

/// A proposal number. Higher ballots win, and the node ID makes each unique.
type Ballot = (u64, NodeId);

/// A Paxos message about the membership of the next epoch.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Paxos {
    epoch: u64,
    ballot: Ballot,
    step: Step,
}

impl Paxos {
    pub(super) fn describe(&self) -> String {
        let step = match self.step {
            Step::Prepare => "Prepare",
            Step::Promise(_) => "Promise",
            Step::Accept(_) => "Accept",
            Step::Accepted => "Accepted",
        };
        format!("{step} the members of epoch {}", self.epoch)
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
enum Step {
    /// Phase 1a.
    Prepare,
    /// Phase 1b, with the proposal that the sender accepted earlier, if any.
    Promise(Option<(Ballot, View)>),
    /// Phase 2a.
    Accept(View),
    /// Phase 2b.
    Accepted,
}

/// The durable acceptor state for the next epoch.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Promised {
    epoch: u64,
    /// Lower ballots are ignored.
    ballot: Option<Ballot>,
    accepted: Option<(Ballot, View)>,
}

/// The state of membership changes on one node.
#[derive(Debug)]
pub(super) struct Changes {
    promised: Promised,
    proposal: Option<Proposal>,
    waiting: Vec<ChangeRequest>,
    pub(super) transfer: Transfer,
    broadcast_at: Duration,
}

impl Changes {
    pub(super) fn new(promised: Promised) -> Self {
        Changes {
            promised,
            proposal: None,
            waiting: Vec::new(),
            transfer: Transfer::default(),
            broadcast_at: Duration::ZERO,
        }
    }
}

/// A pending client request to add or remove a member.
#[derive(Debug, Clone)]
struct ChangeRequest {
    token: Token,
    id: NodeId,
    /// The address of the member to add, or `None` to remove it.
    address: Option<String>,
    /// The epoch in which the request arrived.
    epoch: u64,
    deadline: Duration,
}

#[derive(Debug)]
struct Proposal {
    ballot: Ballot,
    view: View,
    promises: BTreeMap<NodeId, Option<(Ballot, View)>>,
    accepted_by: BTreeSet<NodeId>,
    is_prepared: bool,
    give_up_at: Duration,
}

impl Node {
    /// Adds the member `id` if `address` is given, and otherwise removes it.
    pub(super) fn change_members(&mut self, token: Token, id: NodeId, address: Option<String>) {
        if !self.is_member() {
            return self.fail(token, Failure::Unavailable("this node is not a member".to_owned()));
        }
        let (deadline, epoch) = (self.now.monotonic + CHANGE_LIMIT, self.layout.views().now.epoch);
        self.changes.waiting.push(ChangeRequest { token, id, address, epoch, deadline });
        self.advance_change();
    }

    /// Advances pending membership requests, proposals and key transfers.
    pub(super) fn advance_change(&mut self) {
        let now = self.now.monotonic;
        self.answer_change_requests();
        let give_up = |proposal: &mut Proposal| proposal.give_up_at <= now;
        self.changes.proposal.take_if(give_up);
        if self.layout.views().is_settled()
            && self.changes.proposal.is_none()
            && self.is_member()
            && let Some(request) = self.changes.waiting.first().cloned()
        {
            self.propose(&request);
        }
        if !self.layout.views().is_settled() && now >= self.changes.broadcast_at {
            self.broadcast_views();
            self.advance_transfer();
        }
    }

    fn answer_change_requests(&mut self) {
        let (now, views) = (self.now.monotonic, self.layout.views().clone());
        let is_decided = |request: &ChangeRequest| views.is_settled() && views.now.epoch > request.epoch;
        let is_over = |request: &mut ChangeRequest| now >= request.deadline || is_decided(request);
        let over: Vec<ChangeRequest> = self.changes.waiting.extract_if(.., is_over).collect();
        for request in over {
            if !is_decided(&request) {
                self.fail(
                    request.token,
                    Failure::Indefinite("a membership change is in progress".to_owned()),
                );
            } else if views.now.members.get(&request.id) == request.address.as_ref() {
                self.respond(request.token, Response::Members(views.now.members.clone()));
            } else {
                self.fail(request.token, Failure::Unavailable("another change came first".to_owned()));
            }
        }
    }

    fn propose(&mut self, request: &ChangeRequest) {
        let mut view = self.layout.views().now.clone();
        view.epoch += 1;
        match &request.address {
            Some(address) => drop(view.members.insert(request.id, address.clone())),
            None => drop(view.members.remove(&request.id)),
        }
        if view.members.is_empty() {
            self.changes.waiting.retain(|other| other.token != request.token);
            return self
                .fail(request.token, Failure::Refused("the last member cannot be removed".to_owned()));
        }
        let highest = self.changes.promised.ballot.map_or(0, |(number, _)| number);
        let ballot = (highest + 1, self.config.id);
        // A random timeout prevents livelock between competing proposers.
        let timeout = RETRY_INTERVAL.mul_f64(self.rng.random_range(1.0..3.0));
        let epoch = view.epoch;
        self.changes.proposal = Some(Proposal {
            ballot,
            view,
            promises: BTreeMap::new(),
            accepted_by: BTreeSet::new(),
            is_prepared: false,
            give_up_at: self.now.monotonic + timeout,
        });
        // Persist the ballot before sending it, so that it is not reused after a restart.
        self.promise_ballot(epoch, ballot);
        self.send_to_acceptors(Paxos { epoch, ballot, step: Step::Prepare });
    }

    /// Sends a message to the acceptors, which are the current members.
    fn send_to_acceptors(&mut self, paxos: Paxos) {
        let acceptors = self.layout.views().now.members.keys();
        let envelope = |to: &NodeId| Envelope { to: *to, message: Message::Paxos(paxos.clone()) };
        self.out.send_when_durable.extend(acceptors.map(envelope));
    }

    /// Promises to ignore lower ballots. Returns `false` if a higher ballot was already promised.
    fn promise_ballot(&mut self, epoch: u64, ballot: Ballot) -> bool {
        let promised = &mut self.changes.promised;
        if promised.epoch != epoch {
            *promised = Promised { epoch, ..Promised::default() };
        }
        if promised.ballot.is_some_and(|promised| promised > ballot) {
            return false;
        }
        promised.ballot = Some(ballot);
        self.out.writes.push(Write::put(vec![on_disk::PAXOS], promised));
        true
    }

    pub(super) fn on_paxos(&mut self, from: NodeId, paxos: Paxos) {
        let Paxos { epoch, ballot, step } = paxos;
        if epoch != self.layout.views().now.epoch + 1 {
            return self.send(from, Message::Views(self.layout.views().clone()));
        }
        match step {
            Step::Prepare | Step::Accept(_) => self.vote(from, epoch, ballot, step),
            Step::Promise(accepted) => self.on_promise(from, epoch, ballot, accepted),
            Step::Accepted => self.on_accepted(from, ballot),
        }
    }

    fn vote(&mut self, from: NodeId, epoch: u64, ballot: Ballot, step: Step) {
        if !self.promise_ballot(epoch, ballot) {
            return;
        }
        let promised = &mut self.changes.promised;
        let step = match step {
            Step::Accept(view) => {
                promised.accepted = Some((ballot, view));
                self.out.writes.push(Write::put(vec![on_disk::PAXOS], promised));
                Step::Accepted
            }
            _ => Step::Promise(promised.accepted.clone()),
        };
        let message = Message::Paxos(Paxos { epoch, ballot, step });
        self.out.send_when_durable.push(Envelope { to: from, message });
    }

    fn on_promise(&mut self, from: NodeId, epoch: u64, ballot: Ballot, accepted: Option<(Ballot, View)>) {
        let acceptors = self.layout.views().now.members.len();
        let Some(proposal) = self.changes.proposal.as_mut().filter(|p| p.ballot == ballot && !p.is_prepared)
        else {
            return;
        };
        proposal.promises.insert(from, accepted);
        if proposal.promises.len() <= acceptors / 2 {
            return;
        }
        proposal.is_prepared = true;
        // An accepted proposal may already have been chosen, so it takes precedence.
        if let Some((_, view)) = proposal.promises.values().flatten().max_by_key(|(ballot, _)| *ballot) {
            proposal.view = view.clone();
        }
        let step = Step::Accept(proposal.view.clone());
        self.send_to_acceptors(Paxos { epoch, ballot, step });
    }

    fn on_accepted(&mut self, from: NodeId, ballot: Ballot) {
        let acceptors = self.layout.views().now.members.len();
        let Some(proposal) = self.changes.proposal.as_mut().filter(|proposal| proposal.ballot == ballot)
        else {
            return;
        };
        proposal.accepted_by.insert(from);
        if proposal.accepted_by.len() > acceptors / 2 {
            let (now, before) = (proposal.view.clone(), self.layout.views().now.clone());
            // No keys move if the members are unchanged.
            let moves = now.members != before.members;
            self.adopt(Views { now, before: moves.then_some(before) });
        }
    }

    pub(super) fn on_views(&mut self, from: NodeId, views: Views) {
        let local = self.layout.views();
        if views.is_newer_than(local) {
            self.adopt(views);
        } else if local.is_newer_than(&views) {
            self.send(from, Message::Views(local.clone()));
        }
    }

    /// Persists the views and switches to them.
    pub(super) fn adopt(&mut self, mut views: Views) {
        // BUG quorum.no-hand-over: skips the key transfer.
        if self.config.bugs.has(Bug::NoHandOver) {
            views.before = None;
        }
        let is_new_epoch = views.now.epoch != self.layout.views().now.epoch;
        let members: Vec<&str> = views.now.members.keys().map(NodeId::as_str).collect();
        info!(
            node = %self.config.id,
            epoch = views.now.epoch,
            settled = views.is_settled(),
            members = members.join(","),
            "membership changed"
        );
        self.out.writes.push(Write::put(vec![on_disk::VIEWS], &views));
        self.layout.adopt(views);
        self.out.peers_changed = true;
        if is_new_epoch {
            self.changes.proposal = None;
            self.begin_transfer();
            self.restart_operations();
        }
        self.broadcast_views();
        self.answer_change_requests();
    }

    /// Sends the views to all members, including those that were just removed.
    fn broadcast_views(&mut self) {
        self.changes.broadcast_at = self.now.monotonic + RETRY_INTERVAL;
        let others: Vec<NodeId> =
            self.layout.peers().keys().copied().filter(|id| *id != self.config.id).collect();
        for other in others {
            self.send(other, Message::Views(self.layout.views().clone()));
        }
    }
}
