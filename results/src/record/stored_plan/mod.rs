//! The schema of `plan.json`, and of its copy in `results.json`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json, json};

use crate::record::context::{Context, Pipeline};
use crate::record::limits::Limit;

/// The settings of a run, or what is known about a checked file. `results/FORMATS.md` describes the
/// fields. One that a plan lacks is empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs)]
pub struct StoredPlan {
    pub format: u32,
    pub target: String,
    pub workload: String,
    pub backend: String,
    pub nodes: Vec<String>,
    pub endpoints: Vec<String>,
    pub concurrency: Option<u32>,
    pub rate: Option<f64>,
    pub seed: Option<u64>,
    pub bugs: Vec<String>,
    pub options: Vec<String>,
    pub workload_options: Vec<String>,
    pub faults: Vec<String>,
    pub fault_kinds: Vec<String>,
    pub faults_typed: Option<String>,
    pub impossible: Vec<String>,
    pub time_limit_ms: Option<u64>,
    pub fault_interval_ms: Option<u64>,
    pub op_timeout_ms: Option<u64>,
    pub connect_timeout_ms: Option<u64>,
    pub recovery_limit_ms: Option<u64>,
    pub check_limit_ms: Option<u64>,
    pub rerun: String,
    pub versions: BTreeMap<String, String>,
    pub git: Json,
    pub kernel: Json,
    pub network: String,
    pub sandbox: Json,

    /// Read it with [`Context::of`], which also knows older plans.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<Context>,
    /// Left as JSON, because a damaged state or definition must fail a check and not be skipped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub initial: Option<Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload_definition: Option<Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload_source: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fail_on_timeout: Option<TimeoutScope>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<Limit>,
    /// Whether a run that has not tested its optional roles is `unknown`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub claims_optional_roles: bool,
    /// Whether a new client process needs no time to start. Only a run with limits says so.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub built_in_clients: bool,
    /// Whether the user's own client reads the list of the workload `set`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_read_pages: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_rules: Option<LogRules>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changed_settings: Vec<ChangedSetting>,
    /// The isolation level that the clients asked the database for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_isolation: Option<String>,
    /// Whether the servers keep no data on disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub diskless: bool,
    /// Empty if all nodes run the same system. The first role serves the clients.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<StoredRole>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_cluster: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub simulation: Option<SimulationSummary>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shrunk: Option<Shrunk>,

    /// The name of a checked file. Only `check` writes this field and those below.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub file: String,
    /// What the reader of the file has noticed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The flags of a check that differs from the run's original one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<Vec<String>>,
    /// The isolation level that these flags imply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checked_level: Option<String>,
    /// The workload's checks that were not made.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
}

/// A role of a service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs)]
pub struct StoredRole {
    pub name: String,
    pub nodes: Vec<String>,
    /// Whether it runs a command of the user's, and not another target.
    pub is_own: bool,
}

/// Which timeouts count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TimeoutScope {
    /// Those that no fault or crash explains.
    WithoutFault,
    /// Also those during a fault.
    Any,
}

impl TimeoutScope {
    /// Returns the value of `--fail-on-timeout`.
    pub fn name(self) -> &'static str {
        match self {
            TimeoutScope::WithoutFault => "without-fault",
            TimeoutScope::Any => "any",
        }
    }
}

/// How a run judges the logs of its servers. A later check applies the same rules.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogRules {
    /// Texts that make a line an error.
    pub errors: Vec<String>,
    /// Texts that keep a line from being an error.
    pub ignore: Vec<String>,
    /// Whether an error makes the run invalid.
    pub fail: bool,
    /// Whether it otherwise makes the run `unknown`. Runs before version 0.8 kept their verdict.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub doubt: bool,
    /// Whether Python's general exceptions are errors also if the server has caught them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub counts_caught: bool,
}

/// A setting of the server that the target changed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct ChangedSetting {
    pub name: String,
    pub value: String,
    pub default: String,
}

/// What a simulation did.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SimulationSummary {
    /// The hash of all events, in hexadecimal digits.
    pub trace: String,
    /// The number of events.
    pub events: u64,
    /// The number of messages between servers.
    pub messages: u64,
}

/// What `shrink` knows about its smallest run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Shrunk {
    /// The steps up to the failure, as sentences.
    pub story: Vec<String>,
    /// The numbers of faults and operations, in words.
    pub size: String,
    /// How many of `runs` failed.
    pub failures: u32,
    /// The number of runs that measured the rate.
    pub runs: u32,
}

impl StoredPlan {
    /// Reads a plan of any version. A field or a list element of the wrong type is skipped.
    pub fn read(plan: &Json) -> Self {
        let Some(fields) = plan.as_object() else { return Self::default() };
        Self::deserialize(plan).unwrap_or_else(|_| {
            let readable =
                fields.iter().filter_map(|(name, value)| Some((name.clone(), readable(name, value)?)));
            Self::deserialize(&Json::from_iter(readable)).unwrap_or_default()
        })
    }

    /// Returns the contents of `plan.json` for a new run.
    pub fn to_json(&self) -> Json {
        json!(self)
    }

    /// Writes the fields that `change` changes. The others stay as they are, even absent or unknown ones. A missing
    /// plan stays missing.
    pub fn edit(plan: &mut Json, change: impl FnOnce(&mut Self)) {
        let mut typed = Self::read(plan);
        let Some(fields) = plan.as_object_mut() else { return };
        let before = typed.fields();
        change(&mut typed);
        let after = typed.fields();
        fields.retain(|name, _| after.contains_key(name) || !before.contains_key(name));
        fields.extend(after.into_iter().filter(|(name, value)| before.get(name) != Some(value)));
    }

    fn fields(&self) -> Map<String, Json> {
        match self.to_json() {
            Json::Object(fields) => fields,
            _ => unreachable!("a struct is written as an object"),
        }
    }

    /// Returns the value of one of the target's options.
    pub fn option(&self, name: &str) -> Option<&str> {
        values(&self.options, name).last()
    }

    /// Returns the value of one of the workload's options.
    pub fn workload_option(&self, name: &str) -> Option<&str> {
        values(&self.workload_options, name).last()
    }

    /// Returns the values that `check` was given for a flag.
    pub(crate) fn check_values<'a>(&'a self, flag: &str) -> impl Iterator<Item = &'a str> {
        values(self.check.as_deref().unwrap_or_default(), flag)
    }

    pub(crate) fn is_simulated(&self) -> bool {
        self.backend == "simulated"
    }

    /// Returns whether the servers ran before the run, so that others may stop or change them.
    pub(crate) fn has_shared_servers(&self) -> bool {
        matches!(self.backend.as_str(), "endpoints" | "containers" | "pods")
    }

    /// Returns whether the servers are programs that speak Maelstrom's protocol.
    pub fn is_maelstrom(&self) -> bool {
        self.target == "maelstrom"
    }

    /// Returns whether the node of an operation is the one that answered. The clients of `redis-lock` ask every
    /// server, but earlier versions recorded their home node.
    pub(crate) fn records_answering_node(&self) -> bool {
        self.target != "redis-lock" || self.nodes.len() < 2
    }
}

/// Returns the part of a field that has the right type.
fn readable(name: &str, value: &Json) -> Option<Json> {
    let fits = |value: &Json| StoredPlan::deserialize(&json!({name: value})).is_ok();
    let part = match value {
        Json::Array(items) if !fits(value) => items.iter().filter(|it| fits(&json!([it]))).cloned().collect(),
        _ => value.clone(),
    };
    fits(&part).then_some(part)
}

/// Returns each value of `name` in a list of `name=value`.
fn values<'a>(list: &'a [String], name: &str) -> impl Iterator<Item = &'a str> {
    list.iter().filter_map(move |text| text.strip_prefix(name)?.strip_prefix('='))
}

impl Context {
    /// Reads the context from the contents of `plan.json`. Older runs recorded only the commit and branch.
    pub fn of(plan: &Json) -> Self {
        let StoredPlan { context, git, .. } = StoredPlan::read(plan);
        let mut context = context.or_else(|| Context::deserialize(&git).ok()).unwrap_or_default();
        // Pages link to this address, and the file may come from another person.
        context.pipeline = context.pipeline.map(|it| Pipeline::new(it.system, it.name, it.url.as_deref()));
        context
    }
}

#[cfg(test)]
mod tests;
