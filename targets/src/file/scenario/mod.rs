//! The `[scenario.NAME]` tables. `docs/own/scenarios.md` documents each field.
//!
//! | module | contents |
//! |---|---|
//! | `client` | performs the steps that the workload names |
//! | `script`, `credentials` | writes a race as a Python program, without secrets |
//!
//! Scenarios are one more workload. Its generator keeps the same `Ledger` of trials as the checker, and so knows
//! which serial trials and further looks the verdict will need. The checker still decides from the history alone.
//!
//! | part | place |
//! |---|---|
//! | One request, for scenarios and for the rules of a store | `targets/src/file/request/` |
//! | Choosing the next trial | `workloads/src/scenarios/` |
//! | Comparing trials | `checkers/src/invariants/scenarios/` |
//! | Faults and holds inside a request | `harness/src/engine/run/scenarios.rs`, `harness/src/faults/runner/requests.rs` |
//! | The runs of a hunt | `harness/src/drivers/hunt/scenario_runs.rs` |
//! | Drafts | `harness/src/commands/new/openapi/` |

pub(super) mod client;
mod credentials;
pub(super) mod script;

use std::collections::BTreeMap;
use std::sync::Mutex;

use checkers::internal::scenarios::{self as outline, Outline};
use workloads::internal::{Field, Parsed};

use super::request::render::Kept;
use super::request::{Purpose, Request};
use super::template::{Scope, Templates};

pub(super) const TABLE: &str = "scenario";
/// The field with the number of operations that the API has.
pub(super) const API_OPERATIONS: &str = "api_operations";
const MAX_SCENARIOS: usize = 200;
/// The number of pairs is half its square.
const MAX_REQUESTS: usize = 30;
const MAX_NAME_BYTES: usize = 60;
const DELETIONS: [&str; 4] = ["delete", "remove", "destroy", "revoke"];

#[derive(Debug, Default)]
pub(super) struct Scenarios {
    all: Vec<Scenario>,
    api_operations: Option<u64>,
    /// What the setup of each trial has kept, by the trial's number. Any client can get its next step.
    trials: Mutex<BTreeMap<u64, Kept>>,
    /// The number of requests of each race that have no answer yet.
    open_requests: Mutex<BTreeMap<u64, u32>>,
}

#[derive(Debug)]
struct Scenario {
    name: String,
    setup: Vec<Named>,
    actions: Vec<Named>,
    looks: Vec<Named>,
    ignore: Vec<String>,
    compare: Vec<String>,
    ordered: Vec<String>,
    traces: Vec<String>,
}

#[derive(Debug)]
struct Named {
    name: String,
    request: Request,
    is_atomic: bool,
    may_be_stale: bool,
    stores_failures: bool,
}

/// A name becomes part of options, of the paths of fields and of the names of files.
fn checked_name(name: &str, field: &Field) -> Parsed<String> {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if is_plain && name.starts_with(|c: char| c.is_ascii_alphabetic()) && name.len() <= MAX_NAME_BYTES {
        return Ok(name.to_owned());
    }
    Err(field
        .at
        .error(format!("invalid name; use a letter and up to {MAX_NAME_BYTES} letters, digits, - and _")))
}

fn requests(table: &Field, name: &str, purpose: Purpose, example: &str) -> Parsed<Vec<Named>> {
    let all = table.required(name, &format!("add, for example, {example}"))?;
    if !(1..=MAX_REQUESTS).contains(&all.entries()?.len()) {
        return Err(all
            .at
            .error(format!("expected 1 to {MAX_REQUESTS} requests; divide more among several scenarios")));
    }
    table.each_of(name, |name, field| {
        if !field.is_table() {
            return Err(field.expected(&format!("a request with a name, as in {example}")));
        }
        Ok(Named {
            name: checked_name(name, field)?,
            request: Request::read(field, purpose)?,
            is_atomic: field.flag_or("atomic", true)?,
            may_be_stale: field.flag_or("stale", false)?,
            stores_failures: field.flag_or("stores_failures", false)?,
        })
    })
}

impl Scenario {
    fn read(name: &str, table: &Field) -> Parsed<Self> {
        table.table(&["setup", "do", "look", "ignore", "compare", "ordered", "traces"])?;
        let step = |(request, number): (Request, u32)| Named {
            name: number.to_string(),
            request,
            is_atomic: true,
            may_be_stale: false,
            stores_failures: false,
        };
        let endings = |name| {
            table.get(name).map_or(&[][..], Field::items).iter().map(Field::word).collect::<Parsed<_>>()
        };
        let scenario = Scenario {
            name: checked_name(name, table)?,
            setup: Request::list(table, "setup", Purpose::Setup)?.into_iter().zip(1..).map(step).collect(),
            actions: requests(table, "do", Purpose::Action, "do.order = { post = \"/orders\" }")?,
            looks: requests(table, "look", Purpose::Look, "look.item = { get = \"/items/{{ item }}\" }")?,
            ignore: endings("ignore")?,
            compare: endings("compare")?,
            ordered: endings("ordered")?,
            traces: endings("traces")?,
        };
        match scenario.looks.iter().find(|look| scenario.actions.iter().any(|it| it.name == look.name)) {
            Some(look) => Err(look.request.location.error("an action has this name too; rename one of them")),
            None => Ok(scenario),
        }
    }

    fn requests(&self) -> impl Iterator<Item = &Named> {
        self.setup.iter().chain(&self.actions).chain(&self.looks)
    }

    fn request(&self, name: &str) -> Option<&Request> {
        self.requests().find(|it| it.name == name).map(|it| &it.request)
    }
}

impl Scenarios {
    pub(super) fn read(top: &Field) -> Parsed<Self> {
        if let Some((_, excess)) = top.optional(TABLE, Field::entries)?.and_then(|all| all.get(MAX_SCENARIOS))
        {
            return Err(excess.at.error(format!("a file can have at most {MAX_SCENARIOS} scenarios")));
        }
        Ok(Scenarios {
            all: top.each_of(TABLE, Scenario::read)?,
            api_operations: top.optional(API_OPERATIONS, |field| field.within(1..=1_000_000))?,
            ..Scenarios::default()
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    fn named(&self, name: &str) -> Option<&Scenario> {
        self.all.iter().find(|scenario| scenario.name == name)
    }

    /// Checks the names in every template. `shared` are those that the login and `once` keep.
    pub(super) fn check(&self, templates: &Templates, scope: &Scope, shared: &[String]) -> Parsed<()> {
        let scope = scope.with([("fresh", "fresh".into())]);
        let of_action = scope.with([("who", 1.into())]);
        for scenario in &self.all {
            let mut kept = shared.to_vec();
            scenario.setup.iter().try_for_each(|it| it.request.check(templates, &scope, &mut kept))?;
            scenario
                .actions
                .iter()
                .try_for_each(|it| it.request.check(templates, &of_action, &mut kept.clone()))?;
            scenario
                .looks
                .iter()
                .try_for_each(|it| it.request.check(templates, &scope, &mut kept.clone()))?;
        }
        Ok(())
    }

    pub(super) fn outline(&self, templates: &Templates) -> Outline {
        let request =
            |Named { name, request, is_atomic, may_be_stale, stores_failures }: &Named| outline::Request {
                name: name.clone(),
                route: request.route(),
                uses_who: request.uses("who", templates),
                deletes: DELETIONS
                    .iter()
                    .any(|word| format!("{name} {}", request.route()).to_lowercase().contains(word)),
                may_be_partial: !is_atomic,
                may_be_stale: *may_be_stale,
                stores_failures: *stores_failures,
                reads_errors: request.reads_errors(),
            };
        let scenario = |scenario: &Scenario| outline::Scenario {
            name: scenario.name.clone(),
            setup: scenario.setup.iter().map(request).collect(),
            actions: scenario.actions.iter().map(request).collect(),
            looks: scenario.looks.iter().map(request).collect(),
            ignore: scenario.ignore.clone(),
            compare: scenario.compare.clone(),
            ordered: scenario.ordered.clone(),
            spare_actions: Vec::new(),
            traces: scenario.traces.clone(),
            ..outline::Scenario::default()
        };
        let scenarios = self.all.iter().map(scenario).collect();
        Outline { scenarios, api_operations: self.api_operations, ..Outline::default() }
    }
}
