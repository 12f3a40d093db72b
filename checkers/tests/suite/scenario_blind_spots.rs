//! The races that serial trials or masks would hide: those of jobs behind a 202, and those of masked fields.

use checkers::history::{HistoryBuilder, Rules};
use checkers::internal::scenarios::{
    Answer, DO, LOOK, Outline, Request, SPACING, Scenario, Scenarios, Step, Terms, TrialKind,
};
use checkers::{Budget, Checker, Event, EventType, Process, Verdict};
use serde_json::{Value as Json, json};

/// Gets the number of a trial, and that of its actions.
type States = fn(u64, u64) -> Json;

/// A run of a scenario with the action `act` and the look `state`.
struct Run {
    scenario: Scenario,
    /// The answer to each action.
    status: u16,
    /// The states if no two actions or jobs overlap.
    settled: States,
    /// Those after two serial actions without a wait.
    hasty: States,
    raced: States,
    /// The ns between the actions of the trials that wait, if there are any.
    wait: Option<u64>,
}

struct Recorder {
    builder: HistoryBuilder,
    outline: Option<Outline>,
    status: u16,
    time: u64,
    trials: u64,
}

impl Recorder {
    fn send(&mut self, f: &str, step: Step, status: u16, body: Json) {
        let step = Step { outline: self.outline.take(), ..step };
        let answer = Answer { status, body: checkers::value::to_value(&body), ..Answer::default() };
        for (event_type, value) in
            [(EventType::Invoke, step.to_value()), (EventType::Ok, step.with_answer(&answer))]
        {
            self.time += 1;
            let event = Event::new(self.time, Process::client(0).unwrap(), event_type, f, value);
            self.builder.push_event(&event).unwrap();
        }
    }

    fn trial(&mut self, kind: TrialKind, acts: u64, wait: Option<u64>, states: States) {
        self.trials += 1;
        let waits_for_job = wait.is_some();
        let common =
            Step { scenario: "s".into(), trial: self.trials, kind, waits_for_job, ..Step::default() };
        for _ in 0..acts {
            self.send(DO, Step { name: "act".into(), who: 1, ..common.clone() }, self.status, Json::Null);
            self.time += wait.unwrap_or(0);
        }
        for round in 0..2 {
            self.time += SPACING;
            let look = Step { name: "state".into(), round, is_last: round == 1, ..common.clone() };
            self.send(LOOK, look, 200, states(self.trials, acts));
        }
    }
}

impl Run {
    fn with_jobs(settled: States, overlapping: States) -> Self {
        let request = |name: &str| vec![Request { name: name.into(), ..Request::default() }];
        let scenario = Scenario {
            name: "s".into(),
            actions: request("act"),
            looks: request("state"),
            terms: Some(Terms { limit_ms: 10_000, edition: Terms::EDITION, ..Terms::default() }),
            ..Scenario::default()
        };
        Run {
            scenario,
            status: 202,
            settled,
            hasty: overlapping,
            raced: overlapping,
            wait: Some(2 * SPACING),
        }
    }

    fn without_jobs(serial: States, raced: States) -> Self {
        Run { status: 200, hasty: serial, wait: None, ..Run::with_jobs(serial, raced) }
    }

    fn of_earlier_release(mut self) -> Self {
        self.scenario.terms = Some(Terms::default());
        self.wait = None;
        self
    }

    fn verdict(self) -> Verdict {
        let outline = Some(Outline { scenarios: vec![self.scenario], ..Outline::default() });
        let builder = HistoryBuilder::new(Rules::STRICT);
        let mut recorder = Recorder { builder, outline, status: self.status, time: 0, trials: 0 };
        for races in [3, 0] {
            recorder.trial(TrialKind::Serial, 0, None, self.settled);
            recorder.trial(TrialKind::Serial, 1, None, self.settled);
            recorder.trial(TrialKind::Serial, 2, None, self.hasty);
            for _ in 0..races {
                recorder.trial(TrialKind::Race, 2, None, self.raced);
            }
        }
        if self.wait.is_some() {
            recorder.trial(TrialKind::Serial, 2, self.wait, self.settled);
            recorder.trial(TrialKind::Serial, 2, self.wait, self.settled);
        }
        Scenarios.check(&recorder.builder.finish(), &Budget::default()).verdict
    }
}

fn one_seat(_: u64, acts: u64) -> Json {
    json!({"taken": acts.min(1)})
}

fn overbooked(_: u64, _: u64) -> Json {
    json!({"taken": 2})
}

#[test]
fn jobs_that_overbook_are_found_although_serial_trials_overbook_too() {
    assert_eq!(Run::with_jobs(one_seat, overbooked).verdict(), Verdict::Invalid);
    assert_eq!(Run::with_jobs(one_seat, one_seat).verdict(), Verdict::Valid);
}

#[test]
fn jobs_that_race_in_only_some_serial_trials_are_found() {
    let hasty: States =
        |trial, acts| if trial == 3 { one_seat(trial, acts) } else { overbooked(trial, acts) };
    assert_eq!(Run { hasty, ..Run::with_jobs(one_seat, overbooked) }.verdict(), Verdict::Invalid);
}

#[test]
fn jobs_pass_only_after_trials_that_have_waited() {
    for wait in [None, Some(SPACING / 10)] {
        assert_eq!(Run { wait, ..Run::with_jobs(one_seat, one_seat) }.verdict(), Verdict::Unknown);
    }
}

#[test]
fn a_lost_job_may_have_been_merged_so_the_target_file_decides() {
    let run = || Run::with_jobs(|_, acts| json!({"builds": acts}), |_, _| json!({"builds": 1}));
    assert_eq!(run().verdict(), Verdict::Unknown);
    let mut merges = run();
    merges.scenario.traces = vec!["builds".into()];
    assert_eq!(merges.verdict(), Verdict::Valid);
    let mut counts = run();
    counts.scenario.compare = vec!["builds".into()];
    assert_eq!(counts.verdict(), Verdict::Invalid);
}

#[test]
fn a_job_may_supersede_a_pending_one() {
    let settled: States = |_, acts| json!({"jobs": vec!["done"; acts as usize]});
    let run = Run::with_jobs(settled, |_, _| json!({"jobs": ["superseded", "done"]}));
    assert_eq!(run.verdict(), Verdict::Valid);
}

#[test]
fn a_lost_renewal_of_a_time_without_separators_is_found() {
    fn expiry(trial: u64, months: u64) -> Json {
        json!({"until": format!("2028{:02}01T0000{trial:02}Z", 1 + months), "is_renewed": months > 0})
    }
    assert_eq!(Run::without_jobs(expiry, |trial, _| expiry(trial, 1)).verdict(), Verdict::Invalid);
    assert_eq!(Run::without_jobs(expiry, expiry).verdict(), Verdict::Valid);
}

fn expiry_as_digits(trial: u64, months: u64) -> Json {
    json!({"until": format!("2028{:02}010000{trial:02}", 1 + months), "is_renewed": months > 0})
}

#[test]
fn a_masked_field_that_an_action_moves_is_a_gap() {
    let forms: [States; 4] = [
        expiry_as_digits,
        |trial, acts| json!({"until": format!("{} mai 2028, 13h25m{trial:02}", 1 + acts), "acts": acts}),
        |trial, acts| json!({"until": 850_000_000 + 86_400 * acts + trial, "acts": acts}),
        // Only the second action moves it.
        |trial, acts| if acts == 0 { json!({"until": null}) } else { expiry_as_digits(trial, acts) },
    ];
    for form in forms {
        assert_eq!(Run::without_jobs(form, form).verdict(), Verdict::Unknown, "{}", form(1, 1));
    }
}

#[test]
fn a_masked_field_that_only_changes_with_each_write_is_no_gap() {
    fn written(trial: u64, acts: u64) -> Json {
        json!({
            "acts": acts,
            "updated_at": format!("202801010000{trial:02}"),
            "etag": format!("{}0000000{trial:02}", 1 + acts),
            "tag": format!("W/\"{acts}-2028ab3fe19c00{trial:02}\""),
            "position": 1_000_000 + 10 * trial + acts,
        })
    }
    assert_eq!(Run::without_jobs(written, written).verdict(), Verdict::Valid);
}

#[test]
fn a_run_of_an_earlier_release_keeps_its_verdict() {
    assert_eq!(Run::with_jobs(one_seat, overbooked).of_earlier_release().verdict(), Verdict::Valid);
    let unread = Run::without_jobs(expiry_as_digits, expiry_as_digits);
    assert_eq!(unread.of_earlier_release().verdict(), Verdict::Valid);
}
