//! How often each call was made.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::protocols::route::Routes;

/// Further names are not counted between two ends. A trap still catches their calls.
pub(crate) const MAX_NAMES: usize = 500;

/// The nodes or clients at the ends of a connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ends {
    /// The one that has opened it.
    pub caller: String,
    /// The one that has accepted it.
    pub callee: String,
}

/// The calls with one name between two ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallCount {
    /// Who made them, and to whom.
    #[serde(flatten)]
    pub ends: Ends,
    /// Their name.
    pub call: String,
    /// Their number.
    pub calls: u64,
    /// The number of connections that made their first one. It equals `calls` for a login or a subscription.
    pub connections: u64,
}

#[derive(Default)]
struct Tally {
    calls: u64,
    connections: u64,
}

#[derive(Default)]
pub(crate) struct Counts(BTreeMap<Ends, BTreeMap<String, Tally>>);

impl Counts {
    pub(crate) fn add(&mut self, ends: &Ends, call: &str, is_first_of_connection: bool) {
        let names = self.0.entry(ends.clone()).or_default();
        if names.len() < MAX_NAMES || names.contains_key(call) {
            let tally = names.entry(call.to_owned()).or_default();
            tally.calls += 1;
            tally.connections += u64::from(is_first_of_connection);
        }
    }

    /// Returns the name under which a call would be listed now.
    pub(crate) fn name(&self, ends: &Ends, call: &str) -> String {
        Routes::among(self.0.get(ends).into_iter().flat_map(BTreeMap::keys)).without_values(call)
    }

    /// Returns the counts, in which routes that differ only in a value are one.
    pub(crate) fn listed(&self) -> Vec<CallCount> {
        let mut all = Vec::new();
        for (ends, names) in &self.0 {
            let routes = Routes::among(names.keys());
            let mut joined = BTreeMap::<String, Tally>::new();
            for (call, tally) in names {
                let sum = joined.entry(routes.without_values(call)).or_default();
                sum.calls += tally.calls;
                sum.connections += tally.connections;
            }
            for (call, Tally { calls, connections }) in joined {
                all.push(CallCount { ends: ends.clone(), call, calls, connections });
            }
        }
        all
    }
}
