//! How a run judges the logs of its servers.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use targets::Target;

/// The field of `plan.json`, through which a later check applies the same rules.
const FIELD: &str = "log_rules";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LogRules {
    /// Texts that make a line an error.
    pub(crate) errors: Vec<String>,
    /// Texts that keep a line from being an error.
    pub(crate) ignore: Vec<String>,
    /// Whether an error makes the run invalid.
    pub(crate) fail: bool,
}

impl LogRules {
    pub(crate) fn of_target(target: &dyn Target) -> Self {
        let hunting = target.adapter().and_then(|adapter| adapter.capabilities().hunting);
        let settings = hunting.map(|it| it.hunt_settings()).unwrap_or_default();
        LogRules { errors: settings.log_errors, ignore: settings.log_ignore, fail: false }
    }

    pub(crate) fn of_plan(plan: &Json) -> Self {
        LogRules::deserialize(&plan[FIELD]).unwrap_or_default()
    }

    /// Adds the rules to `plan.json`, unless it has some.
    pub(crate) fn record(&self, plan: &mut Json) {
        if let Some(fields) = plan.as_object_mut().filter(|_| *self != LogRules::default()) {
            fields.entry(FIELD).or_insert_with(|| serde_json::json!(self));
        }
    }
}
