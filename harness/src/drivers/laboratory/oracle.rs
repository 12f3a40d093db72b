//! Says what harm the users of the service have suffered. It knows neither the flaw nor how a run is judged.
//!
//! From the history it takes only the times of the phases and the faults. Times are in seconds.

use results::nemesis::NemesisLog;
use results::nemesis::events::phase;

use super::case::Case;
use super::log::{Log, PACE, Probe, Spell};

pub(super) const VALID: u8 = 0;
pub(super) const INVALID: u8 = 1;
pub(super) const UNKNOWN: u8 = 2;
pub(super) const NOT_RECOVERED: u8 = 3;

/// Two clients that measure well may differ by this share, or by these times.
const TOLERANCE: f64 = 0.1;
const OUTAGE_TOLERANCE: f64 = 0.2;
const LATENCY_TOLERANCE: f64 = 0.02;
/// If this share of the requests is slow, even a sample of 60 has a slow p99.
const SLOW_SHARE: f64 = 0.05;
/// So many failures of the independent client show that requests meet a broken part.
const FAILURES: usize = 3;
const MARGIN: f64 = 1.0;

#[derive(Debug)]
pub(super) struct Harm {
    pub(super) text: String,
    /// The exit code that reports it.
    pub(super) code: u8,
    /// Otherwise it is near a limit, or no request may have met it, and a pass is right too.
    pub(super) is_certain: bool,
}

pub(super) struct Truth {
    pub(super) harms: Vec<Harm>,
    /// `None` if the longest outage had not ended when the run did.
    pub(super) longest_outage: Option<f64>,
    pub(super) p99: f64,
}

pub(super) fn outage_tolerance(seconds: f64) -> f64 {
    OUTAGE_TOLERANCE.max(TOLERANCE * seconds)
}

pub(super) fn latency_tolerance(seconds: f64) -> f64 {
    LATENCY_TOLERANCE.max(TOLERANCE * seconds)
}

struct Probed {
    probe: Probe,
    due: f64,
    answered: f64,
    is_served: bool,
}

struct Record<'a> {
    case: &'a Case,
    probes: Vec<Probed>,
    /// When each fault began and ended.
    faults: Vec<(f64, f64)>,
    load: f64,
    load_end: f64,
    end: f64,
}

impl Truth {
    pub(super) fn of(case: &Case, log: &Log, nemesis: &NemesisLog) -> Self {
        let record = Record::of(case, log, nemesis);
        let mut harms = Vec::from_iter(log.spells.iter().map(|spell| record.broken_part(*spell)));
        let has_broken_part = !harms.is_empty();
        let outages = record.outages();
        harms.extend(outages.iter().filter_map(|outage| record.long_outage(*outage)));
        harms.extend(case.max_p99.and_then(|limit| record.slow_requests(limit)));
        if has_broken_part {
            // The users of a broken share can wait for longer than the independent client does.
            let text = "a part failed, so some users may have waited past a limit".to_owned();
            harms.push(Harm { text, code: INVALID, is_certain: false });
        }
        let of_load = outages.iter().filter(|(from, _)| *from < record.load_end);
        let longest = of_load.max_by(|one, other| length(**one).total_cmp(&length(**other)));
        let longest_outage = longest.filter(|(_, to)| *to < record.end).map(|outage| length(*outage));
        Truth { harms, longest_outage, p99: record.percentile(0.99) }
    }

    pub(super) fn is_harmed(&self) -> bool {
        self.harms.iter().any(|harm| harm.is_certain)
    }

    pub(super) fn allows(&self, code: u8) -> bool {
        self.harms.iter().any(|harm| harm.code == code) || code == VALID && !self.is_harmed()
    }
}

/// Successes are one pace apart also while all is well.
fn length((from, to): (f64, f64)) -> f64 {
    (to - from - PACE.as_secs_f64()).max(0.0)
}

impl<'a> Record<'a> {
    fn of(case: &'a Case, log: &Log, nemesis: &NemesisLog) -> Self {
        let seconds = |time: u64| time as f64 / 1e9;
        let start = |name: &str| nemesis.phases.iter().find(|it| it.name == name).map(|it| seconds(it.time));
        let load = start(phase::LOAD).expect("the load began");
        let end = start(phase::FINAL_READS).or(start(phase::DONE)).expect("the run ended");
        let pace = PACE.as_secs_f64();
        let first =
            log.answers.first_key_value().map_or(0, |(probe, _)| probe.turn).max((load / pace).ceil() as u32);
        let turns = first..(end / pace) as u32;
        let all = turns.flat_map(|turn| [false, true].map(|is_change| Probe { turn, is_change }));
        let probed = |probe: Probe| {
            let due = f64::from(probe.turn) * pace;
            let answer = log.answers.get(&probe);
            let answered = answer.map_or(due, |(time, _)| time.as_secs_f64());
            Probed { probe, due, answered, is_served: answer.is_some_and(|(_, is_served)| *is_served) }
        };
        let span = |attempt: &results::nemesis::Attempt| {
            (seconds(attempt.time), attempt.heal.as_ref().map_or(end, |heal| seconds(heal.time)))
        };
        Record {
            case,
            probes: all.map(probed).collect(),
            faults: nemesis.attempts.iter().map(span).collect(),
            load,
            load_end: start(phase::HEAL).expect("the load ended"),
            end,
        }
    }

    fn broken_part(&self, Spell { node, from, to }: Spell) -> Harm {
        let from = from.as_secs_f64();
        let until = to.map_or(self.end, |to| to.as_secs_f64());
        let is_of_spell =
            |it: &&Probed| it.probe.turn as usize % self.case.apis == node && (from..until).contains(&it.due);
        let calm = self.probes.iter().filter(is_of_spell).filter(|it| !self.is_in_fault(it.due));
        let is_met = calm.filter(|it| !it.is_served).count() >= FAILURES;
        // A restart that the user has asked for may cure a part before its limit has passed.
        let has_lasted = to.is_none() || self.longest_calm(from, until) > self.case.recovery_limit + MARGIN;
        let text = format!("a part of n{} stopped working at {from:.1} s", node + 1);
        Harm { text, code: NOT_RECOVERED, is_certain: is_met && has_lasted && from < self.load_end }
    }

    fn is_in_fault(&self, time: f64) -> bool {
        self.faults.iter().any(|(began, ended)| (*began..*ended).contains(&time))
    }

    fn longest_calm(&self, mut from: f64, to: f64) -> f64 {
        let mut longest: f64 = 0.0;
        for (began, ended) in self.faults.iter().filter(|(began, _)| *began < to) {
            longest = longest.max(began - from);
            from = from.max(*ended);
        }
        longest.max(to - from)
    }

    /// Returns the times between two successful changes, and those between two reads.
    fn outages(&self) -> Vec<(f64, f64)> {
        let mut outages = Vec::new();
        for is_change in [false, true] {
            let served = self.probes.iter().filter(|it| it.is_served && it.probe.is_change == is_change);
            let mut times = Vec::from_iter(served.map(|it| it.answered).filter(|time| *time < self.end));
            times.extend([self.load, self.end]);
            times.sort_by(f64::total_cmp);
            outages.extend(times.windows(2).map(|pair| (pair[0], pair[1])));
        }
        outages
    }

    fn long_outage(&self, outage: (f64, f64)) -> Option<Harm> {
        let limit = self.case.max_outage;
        let seconds = Some(length(outage)).filter(|seconds| *seconds > limit - outage_tolerance(limit))?;
        let is_certain = seconds > limit + outage_tolerance(limit) && outage.0 < self.load_end;
        Some(Harm { text: format!("users were not served for {seconds:.1} s"), code: INVALID, is_certain })
    }

    /// Counts each request of the load from the time at which it was due, whatever its outcome.
    fn percentile(&self, share: f64) -> f64 {
        let of_load = self.probes.iter().filter(|it| it.due < self.load_end);
        let mut latencies = Vec::from_iter(of_load.map(|it| it.answered - it.due));
        latencies.sort_by(f64::total_cmp);
        let rank = (share * latencies.len() as f64).ceil() as usize;
        latencies.get(rank.saturating_sub(1)).copied().unwrap_or_default()
    }

    /// In a small sample, the slowest request is the p99.
    fn slow_requests(&self, limit: f64) -> Option<Harm> {
        let margin = latency_tolerance(limit);
        let text = format!("the p99 latency was {:.0} ms", self.percentile(0.99) * 1000.0);
        let is_certain = self.percentile(1.0 - SLOW_SHARE) > limit + margin;
        (self.percentile(1.0) > limit - margin).then_some(Harm { text, code: INVALID, is_certain })
    }
}
