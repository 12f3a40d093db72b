//! Asks the operations of the built-in workloads whose results are known in advance.

use checkers::{EventType, Value};
use serde_json::{Value as Json, json};
use tokio::time::Instant;
use workloads::Op;

use super::client::{Subject, TrialClient};
use super::probe::{Case, Change, Probe, Role, is_held, op};
use super::report::{Exchange, Section, defect, problem};
use crate::engine::plan::Plan;
use crate::engine::run::support;

const CHANGES: [(&str, Change); 7] = [
    ("register", Change::Write),
    ("convergence", Change::Overwrite),
    ("set", Change::Add),
    ("counter", Change::Increment),
    ("queue", Change::Enqueue),
    ("append", Change::Append),
    ("watch", Change::Publish),
];

const COMMON_PAGE_LIMIT: usize = 100;
const FILLING_LIMIT: std::time::Duration = std::time::Duration::from_secs(15);

fn change_of(plan: &Plan) -> Option<Change> {
    CHANGES.into_iter().find(|(name, _)| *name == plan.workload.name()).map(|(_, change)| change)
}

pub(super) fn knows(plan: &Plan) -> bool {
    plan.custom.is_none() && (change_of(plan).is_some() || ["lock", "locks"].contains(&plan.workload.name()))
}

/// Asks each operation, and returns the probes for the tests with faults.
pub(super) async fn ask<'a>(subject: &'a Subject<'a>, section: &mut Section) -> Vec<Probe<'a>> {
    let mut script = Script { subject, client: subject.client(subject.home.get()), section };
    let roles = match change_of(subject.plan) {
        Some(kind) => script.store(kind).await,
        None => script.lock().await,
    };
    roles.into_iter().flatten().map(|role| Probe::new(subject, role)).collect()
}

/// Each step returns `None` after a finding that ends the script.
struct Script<'a, 's> {
    subject: &'a Subject<'a>,
    client: TrialClient<'a>,
    section: &'s mut Section,
}

impl Script<'_, '_> {
    fn uses(&self, f: &str) -> bool {
        self.subject.programs.supports(f)
            && support::wanted(self.subject.plan).iter().any(|it| it.name() == f)
    }

    async fn require(&mut self, op: &Op) -> Option<Exchange> {
        let exchange = self.client.insist(op).await;
        self.section.require(exchange)
    }

    async fn change_and_read(&mut self, kind: Change) -> Option<Case> {
        let deadline = self.subject.deadline();
        let case = loop {
            let mut case = Case::new(kind, self.subject);
            let (last, earlier) = case.apply(&mut self.client).await;
            if last.is_ok() || defect(&last).is_some() || Instant::now() >= deadline {
                self.section.exchanges.extend(earlier);
                self.section.require(last)?;
                break case;
            }
            self.client.move_on().await;
        };
        self.subject.home.set(self.client.home);
        let read = case.look(&mut self.client, self.subject.deadline() - Instant::now()).await;
        let read = self.section.require(read)?;
        if case.is_missing(&read) {
            self.section.find_in(&problem::MISSING_WRITE, &read);
            return None;
        }
        Some(case)
    }

    /// Adds more elements than a list usually has on one page.
    async fn fill_pages(&mut self) -> Option<()> {
        let plan = self.subject.plan;
        let is_built_in =
            targets::internal::built_in_targets().iter().any(|it| it.name() == plan.target.name());
        if is_built_in && plan.client.is_none() {
            return Some(());
        }
        let deadline = Instant::now() + FILLING_LIMIT;
        let mut added = Vec::new();
        while added.len() <= COMMON_PAGE_LIMIT && Instant::now() < deadline {
            let mut case = Case::new(Change::Add, self.subject);
            if !case.apply(&mut self.client).await.0.is_ok() {
                break;
            }
            added.push(case);
        }
        // A page can have the newest elements or the oldest.
        for case in added.last().into_iter().chain(added.first()) {
            let read = case.look(&mut self.client, self.subject.deadline() - Instant::now()).await;
            if !read.is_ok() {
                return self.section.require(read).map(drop);
            }
            if case.is_missing(&read) {
                self.section.show(read, Some(&problem::PAGE_LIMIT));
                return None;
            }
        }
        Some(())
    }

    async fn store(&mut self, kind: Change) -> Option<Vec<Role>> {
        let case = self.change_and_read(kind).await?;
        let mut roles = vec![Role::Change(kind)];
        if kind == Change::Add {
            self.fill_pages().await?;
        }
        if matches!(kind, Change::Write | Change::Append) {
            let read = self.require(&Case::new(kind, self.subject).read).await?;
            let step = read.value.as_list().and_then(|steps| steps.first()?.as_triple());
            let is_empty = match step {
                Some((_, _, list)) => list.as_list().is_none_or(<[Value]>::is_empty),
                None => read.value == read.request,
            };
            if !is_empty {
                self.section.find_in(&problem::INVENTED_VALUE, &read);
            }
        }
        if matches!(kind, Change::Increment | Change::Overwrite | Change::Publish) {
            // A second writer of the same key would disturb the first probe.
            roles.push(Role::Other { ops: vec![case.read.clone()], read_only: true });
        }
        match kind {
            Change::Write | Change::Add | Change::Append => roles.push(Role::Read(kind)),
            Change::Overwrite => drop(self.require(&Op::new("final-read", case.read.value)).await?),
            Change::Enqueue => {
                self.require(&case.read).await?;
                roles.push(Role::Other { ops: vec![case.read], read_only: false });
            }
            // A second increment shows a client that sets the counter.
            Change::Increment => drop(self.change_and_read(kind).await?),
            Change::Cas | Change::Publish => {}
        }
        if kind == Change::Write && self.uses("cas") {
            let case = self.change_and_read(Change::Cas).await?;
            let mismatch = self.client.ask(&op("cas", json!([case.read.value.as_pair()?.0, [2, 3]]))).await;
            let problem = match mismatch.outcome {
                EventType::Ok => Some(&problem::CAS_IGNORES_VALUE),
                EventType::Info => defect(&mismatch).or(Some(&problem::REJECTION_IS_INFO)),
                _ => None,
            };
            self.section.show(mismatch, problem);
            roles.push(Role::Change(Change::Cas));
        }
        Some(roles)
    }

    async fn lock(&mut self) -> Option<Vec<Role>> {
        let plan = self.subject.plan;
        let setting = |name: &str| plan.settings.iter().rev().find_map(|text| text.strip_prefix(name));
        let lock = if plan.workload.name() == "locks" { json!(["a", null]) } else { Json::Null };
        let mode = (setting("read-write=") == Some("true")).then(|| json!({"mode": "write"}));
        let (acquire, release) =
            (op("acquire", mode.unwrap_or_else(|| lock.clone())), op("release", lock.clone()));
        let is_exclusive = setting("permits=").is_none_or(|permits| permits == "1");
        let grant = self.require(&acquire).await?.value;
        self.subject.home.set(self.client.home);
        let renew = self.uses("renew").then(|| op("renew", lock));
        let token = grant.as_int().or(grant["token"].as_int()).filter(|_| is_exclusive);
        let write = token.map(|token| op("write", json!({"token": token, "value": 1})));
        for op in renew.iter().chain(&write).chain([&release]) {
            let exchange = self.client.ask(op).await;
            self.section.require(exchange)?;
        }
        if is_exclusive {
            self.contend(&acquire, &release).await?;
        }
        Some(vec![Role::Acquire { acquire, release }])
    }

    /// Asks for the lock while another client holds it.
    async fn contend(&mut self, acquire: &Op, release: &Op) -> Option<()> {
        let mut holder = self.subject.client(self.client.home);
        let asked = Instant::now();
        let grant = self.section.require(holder.insist(acquire).await)?.value;
        let grant = grant.as_pair().map_or(&grant, |(_, grant)| grant);
        let time = |name: &str| workloads::lock::duration_ms(&grant[name]);
        let second = self.client.ask(acquire).await;
        let is_leased = time("lease_ms")
            .is_none_or(|lease| asked.elapsed() < lease + time("waited_ms").unwrap_or_default());
        let problem = match second.outcome {
            EventType::Ok => is_leased.then_some(&problem::TWO_HOLDERS),
            EventType::Fail => (!is_held(&second)).then_some(&problem::NOT_HELD),
            _ => defect(&second).or(Some(&problem::REJECTION_IS_INFO)),
        };
        holder.ask(release).await;
        if second.is_ok() {
            self.client.ask(release).await;
        }
        self.section.show(second, problem);
        Some(())
    }
}
