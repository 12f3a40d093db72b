//! When a failure showed, and what had happened by then.

use checkers::History;
use disk::internal::FilePoint;
use results::headline::Headline;
use results::internal::{Failure, FaultEffect};
use results::nemesis::events::phase;
use results::nemesis::{Attempt, NemesisLog, Outcome};

use crate::drivers::varieties::varieties_until;

/// Returns whether the time of a failure can come before its cause. That of an unfinished job is its last trace.
pub(crate) fn precedes_its_cause(failure: &Failure) -> bool {
    matches!(failure.name.as_str(), "lost-job" | "stuck-job")
}

/// Times are in milliseconds since the start of the load.
#[derive(Clone, Debug, Default)]
pub(crate) struct Moment {
    pub(crate) at_ms: u64,
    /// When the system last behaved correctly, as far as the evidence shows.
    pub(crate) since_ms: u64,
    /// The number of operations that had begun by `at_ms`.
    pub(crate) operations: usize,
    /// When each step that took effect began, by its id.
    pub(crate) began_ms: Vec<(u64, u64)>,
    /// The varieties that may have taken effect by then.
    pub(crate) faults: Vec<String>,
    pub(crate) elections_ms: Vec<u64>,
    pub(crate) restarts_ms: Vec<u64>,
    /// The last file operation of each server that a step killed, with the id of that step.
    pub(crate) crashed_at: Vec<(u64, FilePoint)>,
    /// The unsynced bytes that each power failure has dropped, by the id of its step.
    pub(crate) lost_bytes: Vec<(u64, u64)>,
}

impl Moment {
    pub(super) fn of_headline(history: &History, log: &NemesisLog, headline: &Headline) -> Self {
        let events = headline.position.map_or(usize::MAX, |position| position + 1);
        Moment::after(history, log, events, headline.since)
    }

    pub(super) fn at(history: &History, log: &NemesisLog, time: Option<u64>) -> Self {
        let events = history.events().take_while(|event| time.is_none_or(|time| event.time <= time)).count();
        Moment::after(history, log, events, None)
    }

    fn after(history: &History, log: &NemesisLog, events: usize, since: Option<u64>) -> Self {
        let load = log.phases.iter().find(|it| it.name == phase::LOAD).map_or(0, |it| it.time);
        let ms = |time: u64| time.saturating_sub(load) / 1_000_000;
        let (mut operations, mut last) = (0, 0);
        for event in history.events().take(events) {
            operations += usize::from(event.is_invoke() && !event.process.is_nemesis());
            last = event.time;
        }
        let installed = log.attempts.iter().filter(|it| it.outcome != Outcome::Skipped);
        let elected = log
            .primaries
            .windows(2)
            .filter(|pair| pair[1].claims.iter().any(|it| !pair[0].claims.contains(it)));
        let restarted = installed.clone().filter(|it| FaultEffect::of(&it.class) == FaultEffect::Stops);
        let crashed_at = |attempt: &Attempt| {
            let (id, nodes) = (attempt.id? as u64, attempt.evidence.as_ref()?["nodes"].as_array()?);
            let point = |node: &serde_json::Value| node["file_operations"]["point"].as_str()?.parse().ok();
            Some(Vec::from_iter(nodes.iter().filter_map(point).map(|point| (id, point))))
        };
        let lost_bytes = |attempt: &Attempt| {
            let nodes = attempt.evidence.as_ref()?["nodes"].as_array()?;
            let bytes: u64 = nodes.iter().filter_map(|node| node["lost"]["bytes"].as_u64()).sum();
            (bytes > 0).then_some((attempt.id? as u64, bytes))
        };
        Moment {
            faults: varieties_until(log, last),
            crashed_at: installed.clone().filter_map(crashed_at).flatten().collect(),
            lost_bytes: installed.clone().filter_map(lost_bytes).collect(),
            at_ms: ms(last),
            since_ms: ms(since.unwrap_or(last)),
            operations,
            began_ms: installed.filter_map(|it| Some((u64::try_from(it.id?).ok()?, ms(it.time)))).collect(),
            elections_ms: elected.map(|pair| ms(pair[1].time)).collect(),
            restarts_ms: restarted.filter_map(|it| Some(ms(it.heal.as_ref()?.time))).collect(),
        }
    }
}
