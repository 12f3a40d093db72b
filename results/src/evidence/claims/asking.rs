//! Says what a run must ask after its clients are served again, until the claim of each part is settled.
//!
//! This is a pure state machine. Its times are those of the history, in ns.

use std::time::Duration;

use super::parts::Demands;
use crate::evidence::ledger::Ledger;
use crate::evidence::thresholds::asking::{
    MAX_EXTENSIONS, MAX_ROUNDS, MAX_TIME_FOR_THEM, MIN_REQUESTS, MIN_SLOW_RATE, PAST_THE_LIMIT, SLOW_BATCHES,
    STREAK_DIVISOR,
};
use crate::evidence::thresholds::shares::{FULL_STREAK, MANY_FAILURES, STREAK_OF_SUSPECT};
use crate::record::recovery_wait::{ClientsSeen, ConnectionDoubt, Counted};

/// What a run wants to know about its parts.
#[derive(Clone, Copy)]
pub struct Questions<'a> {
    /// The nodes whose clients need not be served.
    pub exempt: &'a [String],
    /// The rate of the load, or 0.
    pub rate: f64,
    /// Its usual length.
    pub time_limit: Duration,
    /// Whether each address owes a streak of reads, which the run adds because the load sends few.
    pub doubts_reads: bool,
    /// Whether new connections may reach other processes than the kept ones.
    pub doubts_connections: bool,
}

impl Questions<'_> {
    /// Returns whether more requests could settle the claim of a part.
    pub fn are_open(&self, ledger: &Ledger, now: u64) -> bool {
        let is_early = now < ledger.asked_again_at() + self.time_for_streak();
        let demands = if is_early { Demands::Streak } else { Demands::Answer };
        self.doubts_reads && ledger.has_few_good_reads(self.exempt)
            || ledger.is_open(demands, self.exempt, now)
    }

    fn time_for_streak(&self) -> u64 {
        let for_requests = Duration::from_secs_f64((MIN_REQUESTS / self.rate).min(MAX_TIME_FOR_THEM));
        for_requests.max(self.time_limit / STREAK_DIVISOR).as_nanos() as u64
    }

    /// Returns whether further reads at the address of this client would say more about it.
    pub fn lack_reads_of(&self, client: u32, ledger: &Ledger) -> bool {
        let reads = ledger.reads_of(client);
        self.doubts_reads && reads.streak < STREAK_OF_SUSPECT || !reads.has_lasting_streak()
    }
}

/// What could settle the claim of a part.
#[derive(Clone, Copy, Debug, PartialEq)]
#[allow(missing_docs)]
pub enum PartsNeed {
    /// The load, while the [`Questions`] are open, and at most until this time.
    Requests { until: u64 },
    /// Bursts of new connections. Then so many requests, or those that fit into this time, each on a new connection.
    NewConnections { count: u64, within: Duration },
    /// The calls of kept library objects that have been open since this time or longer. A later one may still return.
    OpenCalls { timed_out_by: u64 },
    /// So many requests at a lower rate, because our own load can use up the burst of a rate limit.
    SlowRequests { count: u64, rate: f64 },
}

#[derive(Clone, Copy)]
enum Stage {
    /// A request that was still under way at the end of a round can fail, and open a claim again.
    Rounds(u32),
    /// A rare assertion may need longer to fail once past the limit.
    Assertions,
    /// A part whose requests hang may have had too few.
    Extensions(u32),
    Overload,
    /// So many batches were sent at this rate.
    Slowly(usize, f64),
    Over,
}

/// One wait for the parts, under one limit.
pub struct Asking<'a> {
    questions: Questions<'a>,
    limit: u64,
    end: u64,
    stage: Stage,
    counted_at: u64,
    has_connected_anew: bool,
}

impl<'a> Asking<'a> {
    /// Begins at `now`.
    pub fn new(questions: Questions<'a>, limit: Duration, now: u64) -> Self {
        let limit = u64::try_from(limit.as_nanos()).unwrap_or(u64::MAX).saturating_add(PAST_THE_LIMIT);
        let end = now.saturating_add(limit);
        Asking { questions, limit, end, stage: Stage::Rounds(0), counted_at: now, has_connected_anew: false }
    }

    /// Returns the next need, once the previous one is served. What the parts have shown goes into `seen`.
    pub fn next(&mut self, ledger: &Ledger, now: u64, seen: &mut ClientsSeen) -> Option<PartsNeed> {
        let exempt = self.questions.exempt;
        let after_limit = now.saturating_add(self.limit);
        let (stage, need) = match self.stage {
            Stage::Rounds(done) if done == 0 || self.needs_round(done, ledger, now) => {
                (Stage::Rounds(done + 1), Some(PartsNeed::Requests { until: self.end }))
            }
            // A client connects anew after an error, so behind a balancer it ends up at a process that works.
            Stage::Rounds(_)
                if self.lacks_new_connections() && !ledger.is_open(Demands::Answer, exempt, now) =>
            {
                (Stage::Rounds(1), Some(self.connect_anew(now)))
            }
            Stage::Rounds(_) => (Stage::Assertions, None),
            Stage::Assertions => {
                let until = ledger.assertions_stop_at().min(after_limit);
                (Stage::Extensions(0), (now < until).then_some(PartsNeed::Requests { until }))
            }
            Stage::Extensions(done) if done < MAX_EXTENSIONS && ledger.lacks_requests(exempt, now) => {
                (Stage::Extensions(done + 1), Some(PartsNeed::Requests { until: after_limit }))
            }
            // A part can be open until the limit, and still pass.
            Stage::Extensions(_) if self.lacks_new_connections() && self.would_pass(ledger, now) => {
                (Stage::Rounds(1), Some(self.connect_anew(now)))
            }
            Stage::Extensions(_) => {
                self.counted_at = now;
                seen.take_counts(self.count(ledger, now));
                seen.served_at_rate = None;
                if is_locked_out(ledger, exempt, now) {
                    seen.connection_doubt = Some(ConnectionDoubt::LockedOut);
                }
                (
                    Stage::Overload,
                    Some(PartsNeed::OpenCalls { timed_out_by: now.saturating_sub(self.limit / 2) }),
                )
            }
            Stage::Overload => {
                let share = ledger.share_under_overload(exempt, self.counted_at).unwrap_or(0.0);
                let half_of_served = |rate: f64| (share * rate / 2.0).floor();
                // Too few clients keep the load below its rate.
                let by_pace = half_of_served(ledger.pace()).max(MIN_SLOW_RATE);
                let rate = half_of_served(self.questions.rate).min(by_pace);
                (if rate < MIN_SLOW_RATE { Stage::Over } else { Stage::Slowly(0, rate) }, None)
            }
            Stage::Slowly(done, _) if ledger.streak(exempt, now) < SLOW_BATCHES[..done].iter().sum() => {
                (Stage::Over, None)
            }
            Stage::Slowly(done, rate) if let Some(&count) = SLOW_BATCHES.get(done) => {
                (Stage::Slowly(done + 1, rate), Some(PartsNeed::SlowRequests { count, rate }))
            }
            Stage::Slowly(_, rate) => {
                seen.served_at_rate = Some(rate);
                (Stage::Over, None)
            }
            Stage::Over => return None,
        };
        self.stage = stage;
        need.or_else(|| self.next(ledger, now, seen))
    }

    fn lacks_new_connections(&self) -> bool {
        self.questions.doubts_connections && !self.has_connected_anew
    }

    /// This comes last, because it would erase a flaw that belongs to a kept connection.
    fn connect_anew(&mut self, now: u64) -> PartsNeed {
        self.has_connected_anew = true;
        self.end = now.saturating_add(self.limit);
        let for_streak = Duration::from_nanos(self.questions.time_for_streak());
        let within = for_streak.max(Duration::from_secs_f64(MAX_TIME_FOR_THEM));
        PartsNeed::NewConnections { count: FULL_STREAK, within }
    }

    /// Returns what the parts show by now, and how a check can count them again.
    fn count(&self, ledger: &Ledger, now: u64) -> ClientsSeen {
        let counted = Counted {
            until: now,
            connects_anew_since: ledger.connects_anew_since(),
            exempt: self.questions.exempt.to_vec(),
            layout: ledger.layout().clone(),
        };
        let mut seen = ClientsSeen { counted: Some(counted), ..ClientsSeen::default() };
        ledger.conclude(self.questions.exempt, now, &mut seen);
        seen
    }

    fn would_pass(&self, ledger: &Ledger, now: u64) -> bool {
        self.count(ledger, now).worst_part().is_none()
    }

    fn needs_round(&self, done: u32, ledger: &Ledger, now: u64) -> bool {
        done < MAX_ROUNDS && now < self.end && self.questions.are_open(ledger, now)
    }
}

/// The service worked until its clients gave up their connections, and no fault came since. If it now answers
/// nothing, those many connections are why.
fn is_locked_out(ledger: &Ledger, exempt: &[String], now: u64) -> bool {
    ledger
        .see_own_connections(exempt, now)
        .is_some_and(|part| part.lately.answers() == 0 && part.lately.failed >= MANY_FAILURES)
}

impl ClientsSeen {
    fn take_counts(&mut self, other: ClientsSeen) {
        self.parts = other.parts;
        self.counted = other.counted;
        self.least_percent = other.least_percent;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::evidence::thresholds::SECOND;
    use crate::record::nemesis::NemesisLog;
    use crate::record::recovery_wait::ClientLayout;
    use crate::testing::history;

    /// Each letter is an event: a kill, its healing, an add, a read, or a read that fails. Also returns the time after them.
    fn ledger_of(letters: &str) -> (Ledger, u64) {
        let mut events =
            vec![json!({"process": "nemesis", "type": "info", "f": "phase", "value": {"phase": "load"}})];
        for (element, letter) in letters.chars().enumerate() {
            let kill = |action| json!({"process": "nemesis", "type": "info", "f": "kill", "value": {"action": action, "id": 0}});
            let operation = |f, value, end| {
                ["invoke", end]
                    .map(|step| json!({"process": 0, "type": step, "f": f, "value": value, "code": "500"}))
            };
            match letter {
                'k' => events.push(kill("install")),
                'h' => events.push(kill("heal")),
                'a' => events.extend(operation("add", json!(element), "ok")),
                'r' => events.extend(operation("read", json!([]), "ok")),
                _ => events.extend(operation("read", json!(null), "fail")),
            }
        }
        let pace = SECOND / 20;
        let end = events.len() as u64 * pace;
        let mut lines = String::new();
        for (at, mut event) in (0..).zip(events) {
            event["time"] = json!(at * pace);
            lines += &format!("{event}\n");
        }
        let history = history(&lines);
        let layout = ClientLayout { addresses: vec!["api-1".to_owned()], clients: 1, op_timeout: SECOND };
        (Ledger::at(end, &history, &NemesisLog::of(&history), layout), end)
    }

    #[test]
    fn no_pass_lacks_new_connections_although_a_part_was_open_until_the_limit() {
        for (reads, connects_anew) in [(format!("rxrxr{}", "ar".repeat(11)), true), ("ax".repeat(40), false)]
        {
            let (ledger, after_limit) = ledger_of(&format!("{}kha{reads}", "aaaaaar".repeat(10)));
            let questions = Questions {
                exempt: &[],
                rate: 100.0,
                time_limit: Duration::from_secs(4),
                doubts_reads: true,
                doubts_connections: true,
            };
            let mut asking = Asking::new(questions, Duration::from_secs(6), 0);
            assert!(ledger.is_open(Demands::Answer, &[], after_limit), "{reads}");
            let mut seen = ClientsSeen::default();
            let mut needs = std::iter::from_fn(|| asking.next(&ledger, after_limit, &mut seen)).take(100);
            assert_eq!(
                needs.any(|need| matches!(need, PartsNeed::NewConnections { .. })),
                connects_anew,
                "{reads}"
            );
        }
    }
}
