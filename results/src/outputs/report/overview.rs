//! Prepares the [`Overview`] for the page.

use serde_json::{Value, json};

use super::errors::Nodes;
use super::trim::{Limits, trimmed};
use crate::account::overview::Overview;
use crate::account::promise;
use crate::account::room::damage_lines;
use crate::judgement::claims;
use crate::judgement::observation::ObservationKind;
use crate::record::measurements::Measurement;
use crate::record::run_results::RunResults;

const LIMITS: Limits = Limits { characters: 1000, elements: 1000 };
const ERRORS_PER_OUTAGE: usize = 3;

pub(super) fn json(results: &RunResults, overview: &Overview, nodes: &Nodes<'_>) -> Value {
    let clock = overview.clock;
    let changes = |changes: Vec<(u64, String)>| -> Vec<String> {
        let mut changes = changes.into_iter();
        let first = changes.next().map(|(_, text)| text);
        let later = changes.map(|(time, text)| format!("then {text}, seen at {}", clock.time_of_day(time)));
        first.into_iter().chain(later).collect()
    };
    let servers = overview.servers.iter().map(|server| {
        json!({
            "node": server.node,
            "address": server.address,
            "versions": changes(server.versions()),
            "roles": changes(server.roles()),
        })
    });
    let outages = overview.outages.iter().map(|outage| {
        json!({
            "from": outage.from as f64 / 1e9,
            "unended_at": outage.ongoing.then_some(outage.to as f64 / 1e9),
            "interval": clock.interval(outage.from, outage.to),
            "length": outage.length(),
            "affected": outage.affected(),
            "counts": outage.counts(),
            "errors": outage.errors.iter().take(ERRORS_PER_OUTAGE).map(|error| nodes.named(&error.line())).collect::<Vec<_>>(),
            "faults": outage.faults,
            "server_events": outage.server_events,
            "excuse": outage.excuse,
        })
    });
    let log_errors = overview.observations.iter().filter(|it| it.kind == ObservationKind::LogError);
    let settings =
        promise::changed_settings(results).map(|(it, default)| format!("{it} (default: {default})"));
    let data = json!({
        "promise": promise::sentence(results),
        "settings": settings.collect::<Vec<_>>(),
        "claims": claims::lines(&overview.claims),
        "onset": overview.explanation.onset(),
        "other_kinds": overview.explanation.other_kinds(),
        "shards": claims::tested_shards(&overview.claims),
        "strips": overview.strips,
        "refused": overview.refused,
        "limits": Measurement::all(results),
        "stopped_at_proof": results.stopped_at_proof(),
        "success_rate": results.success_rate(),
        "is_run": overview.is_run,
        "liars": overview.liars,
        "unix_ms": clock.0,
        "damage": damage_lines(results),
        "warnings": overview.warnings,
        "servers": servers.collect::<Vec<_>>(),
        "state": overview.state.as_ref().map(|state| json!({"rows": state.rows, "lines": state.lines})),
        "deployment": overview.deployment_listing(),
        "server_events": overview.server_events,
        "outages": outages.collect::<Vec<_>>(),
        "log_errors": log_errors.collect::<Vec<_>>(),
        "outages_omitted": overview.outages_omitted,
    });
    trimmed(&data, LIMITS)
}
