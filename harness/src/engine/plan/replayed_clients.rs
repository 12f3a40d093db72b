//! Warns that the schedule of a stored run is replayed with fewer clients than that run had.

use results::internal::ClientsEvent;
use results::store::file::RESULTS;
use serde::Deserialize;

use crate::engine::flags::RunArgs;

const MAX_RESULTS_MIB: u64 = 64;

/// The fields of `results.json` that count the clients.
#[derive(Deserialize)]
struct Stored {
    plan: StoredPlan,
    #[serde(default)]
    reach: Reach,
}

#[derive(Deserialize)]
struct StoredPlan {
    concurrency: u32,
}

#[derive(Default, Deserialize)]
struct Reach {
    fewer_clients: Option<ClientsEvent>,
}

/// A failure that needs the added clients would otherwise seem to be fixed.
pub(super) fn warning(args: &RunArgs, clients: u32) -> Option<String> {
    let results = args.schedule.as_ref().filter(|_| !args.has_concurrency())?.with_file_name(RESULTS);
    let text = targets::user_file::read_text(&results, MAX_RESULTS_MIB).ok()?;
    let Stored { plan, reach } = serde_json::from_str(&text).ok()?;
    let before = reach.fewer_clients.map_or(plan.concurrency, |event| event.count);
    (before > clients).then(|| {
        format!(
            "the run of this schedule had {before} clients, and this one has {clients}; to repeat that run, add \
             --concurrency {before}"
        )
    })
}
