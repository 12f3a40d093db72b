//! Tests the pacer against simulated systems in virtual time.

use super::retries::MAX_SECOND_TRIES;
use super::*;
use crate::faults::profile::Profile;
use crate::faults::{Fault, FaultSpec, Schedule, ScheduleOptions, Trigger};

const TICK_MS: u64 = 20;

/// A system that is unavailable during any fault that stops or pauses a server.
#[derive(Clone, Copy)]
struct System {
    first_success_ms: u64,
    restart_ms: u64,
    election_ms: u64,
}

const INSTANT: System = System { first_success_ms: 0, restart_ms: 0, election_ms: 0 };

struct Run {
    /// Each step with the times at which it began and was healed.
    steps: Vec<(Step, u64, u64)>,
    load_ms: u64,
    served_ms: u64,
    pacer: Pacer,
}

fn simulate(steps: Vec<Step>, seconds: u64, limits_downtime: bool, system: System) -> Run {
    let time_limit = Duration::from_secs(seconds);
    let required = steps.iter().map(|step| step.fault.class().to_string()).collect();
    let recovery_limit = Duration::from_secs(20);
    let pacing = Pacing { time_limit, recovery_limit, required, limits_downtime, ..Pacing::default() };
    simulate_with(steps, pacing, system)
}

fn simulate_with(steps: Vec<Step>, pacing: Pacing, system: System) -> Run {
    let time_limit = pacing.time_limit;
    let mut run = Run { steps: Vec::new(), load_ms: 0, served_ms: 0, pacer: Pacer::new(steps, Some(pacing)) };
    let stops = |step: &Step| step.fault.brings_down() || step.fault.class() == FaultClass::Pause;
    let restart = |step: &Step| if step.fault.brings_down() { system.restart_ms } else { 0 };
    let mut served = None;
    for ms in (0..(time_limit + MAX_EXTENSION).as_millis() as u64).step_by(TICK_MS as usize) {
        let now = Duration::from_millis(ms);
        run.load_ms = ms;
        for (step, ..) in run.steps.iter().filter(|(_, _, healed)| *healed <= ms) {
            run.pacer.ended(step.id, now, StepEnd::TookEffect);
        }
        let is_down =
            run.steps.iter().any(|(step, _, healed)| stops(step) && ms < healed + system.election_ms);
        if !is_down && ms >= system.first_success_ms {
            served = Some(now);
            run.served_ms += TICK_MS;
        }
        run.pacer.observe(now, served);
        while let Some((step, _)) = run.pacer.start_next(now) {
            let healed = ms + step.for_ms + restart(&step);
            run.steps.push((step, ms, healed));
        }
        for id in run.pacer.to_heal_early(now) {
            let (step, _, healed) = run.steps.iter_mut().find(|(step, ..)| step.id == id).unwrap();
            *healed = (*healed).min(ms + restart(step));
        }
        if now >= time_limit && !run.pacer.needs_load(now) {
            break;
        }
    }
    run
}

fn drawn(faults: Vec<FaultSpec>, seconds: u64, interval: Duration, seed: u64) -> Vec<Step> {
    let options = ScheduleOptions {
        faults: faults.into_iter().map(Into::into).collect(),
        upgrades: 0,
        interval,
        time_limit: Duration::from_secs(seconds),
        after: None,
        most_at_once: None,
        failpoints: vec!["here".to_owned()],
        clients: 6,
        has_primaries: true,
        impossible: Vec::new(),
    };
    Schedule::draw(&options, &["n1", "n2", "n3"].map(str::to_owned), seed).steps
}

fn kills(times: &[(u64, u64)]) -> Vec<Step> {
    let fault = Fault::Kill { aim: NodeSelector::One, nodes: Some(vec!["n1".to_owned()]) };
    let step = |(&(at_ms, for_ms), id)| Step::new(id, at_ms, for_ms, fault.clone());
    times.iter().zip(0..).map(step).collect()
}

fn starts(run: &Run) -> Vec<u64> {
    run.steps.iter().map(|(_, began, _)| *began).collect()
}

#[test]
fn instant_recovery_keeps_the_schedule() {
    let run = simulate(kills(&[(1000, 800), (1800, 200), (3000, 800)]), 5, false, INSTANT);
    assert_eq!((starts(&run), run.load_ms), (vec![1000, 1800, 3000], 5000));
}

#[test]
fn fault_waits_for_healing_and_a_success() {
    let slow = System { first_success_ms: 2000, restart_ms: 7000, election_ms: 1000 };
    let run = simulate(kills(&[(1000, 800), (3000, 800), (5000, 800)]), 15, false, slow);
    assert_eq!(starts(&run), [2000, 2000 + 800 + 7000 + 1000 + 100]);
    assert_eq!((run.pacer.slowest_recovery(), run.load_ms), (Duration::from_secs(8), 15_000));
}

#[test]
fn optional_steps_fill_the_time_limit_and_do_not_extend_it() {
    let planned = kills(&Vec::from_iter((0..100).map(|step| (2 * step, 1))));
    let optional = planned.into_iter().map(|step| Step { optional: true, ..step }).collect();
    let run = simulate(optional, 5, false, System { restart_ms: 900, ..INSTANT });
    assert_eq!(run.steps.len(), 6);
    assert_eq!(run.load_ms, 5000);
    assert!(run.pacer.never_begun().is_empty());
}

#[test]
fn unavailable_system_gets_no_faults_and_no_extra_time() {
    let run =
        simulate(kills(&[(1000, 800), (3000, 800)]), 5, false, System { first_success_ms: 6000, ..INSTANT });
    assert_eq!((starts(&run), run.load_ms), (vec![], 5000));
    assert_eq!((run.pacer.waiting(), run.pacer.never_begun().len()), (Some(Wait::FirstSuccess), 1));
}

#[test]
fn load_ends_at_the_recovery_limit() {
    let run = simulate(kills(&[(1000, 800)]), 5, true, System { election_ms: 999_000, ..INSTANT });
    assert_eq!(run.load_ms, 1800 + 20_000);
}

#[test]
fn a_system_that_needs_a_minute_gets_its_next_fault_and_is_reported_as_slow() {
    let pacing = Pacing {
        time_limit: Duration::from_secs(5),
        recovery_limit: Duration::from_secs(70),
        slow_after: Some(Duration::from_secs(20)),
        requires_every_step: true,
        ..Pacing::default()
    };
    let steps = || kills(&[(1000, 800), (3000, 800)]);
    let run = simulate_with(steps(), pacing.clone(), System { election_ms: 60_000, ..INSTANT });
    assert_eq!(run.steps.len(), 2);
    let run = simulate_with(steps(), pacing, System { election_ms: 999_000, ..INSTANT });
    assert_eq!(run.pacer.slow_recovery(Duration::from_secs(10)), None);
    assert_eq!(run.pacer.slow_recovery(Duration::from_millis(61_800)), Some(Duration::from_secs(60)));
}

#[test]
fn steps_beyond_the_time_limit_do_not_extend_the_load() {
    for (times, began) in [((1000, 600_000), vec![1000]), ((9000, 100), vec![])] {
        let run = simulate(kills(&[times]), 5, false, INSTANT);
        assert_eq!((starts(&run), run.load_ms), (began, 5000));
    }
}

#[test]
fn profiles_inject_every_class_and_keep_half_uptime() {
    let system = System { first_success_ms: 100, restart_ms: 400, election_ms: 800 };
    for profile in [Profile::Gentle, Profile::Default, Profile::Brutal, Profile::Clock, Profile::Disk] {
        for (seed, (seconds, interval_ms)) in (0..8).zip([(5, 1250), (30, 5000)].into_iter().cycle()) {
            let interval = Duration::from_millis(interval_ms).div_f64(profile.frequency_factor());
            let run = simulate(drawn(profile.specs(), seconds, interval, seed), seconds, true, system);
            let case = format!("{profile:?}, seed {seed}: {} of {} ms", run.served_ms, run.load_ms);
            assert!(2 * run.served_ms >= run.load_ms, "{case}");
            assert_eq!(run.pacer.pacing.required, BTreeSet::new(), "{case}");
            for (change, from, to) in
                run.steps.iter().filter(|(s, ..)| s.fault.class() == FaultClass::Membership)
            {
                let mut others = run.steps.iter().filter(|(step, ..)| step.id != change.id);
                assert!(others.all(|(_, began, healed)| healed <= from || to <= began), "{case}");
            }
        }
    }
}

fn pause(at_ms: u64, aim: NodeSelector, after: Option<Trigger>) -> Step {
    Step { after, ..Step::new(9, at_ms, 500, Fault::Pause { aim, nodes: None }) }
}

#[test]
fn triggered_fault_does_not_wait_for_recovery() {
    let slow = System { first_success_ms: 0, restart_ms: 3000, election_ms: 1000 };
    for step in [
        pause(2000, NodeSelector::Recovering, None),
        pause(2000, NodeSelector::One, Some(Trigger::NewPrimary)),
    ] {
        for limits_downtime in [false, true] {
            let steps = [kills(&[(1000, 800)]), vec![step.clone()]].concat();
            assert_eq!(starts(&simulate(steps, 15, limits_downtime, slow)), [1000, 2000]);
        }
    }
}

#[test]
fn keeps_kill_that_a_required_fault_depends_on() {
    let steps =
        [kills(&[(1000, 800), (3000, 800)]), vec![pause(3500, NodeSelector::Recovering, None)]].concat();
    assert_eq!(simulate(steps, 5, false, System { restart_ms: 7000, ..INSTANT }).steps.len(), 3);
}

/// Returns a pacer whose load of 10 s has been served, with its first step begun.
fn with_first_step_begun(steps: Vec<Step>, requires_every_step: bool) -> (Pacer, Step) {
    let required = steps.iter().map(|step| step.fault.class().to_string()).collect();
    let time_limit = Duration::from_secs(10);
    let recovery_limit = Duration::from_secs(20);
    let pacing = Pacing { time_limit, recovery_limit, required, requires_every_step, ..Pacing::default() };
    let mut pacer = Pacer::new(steps, Some(pacing));
    let due = pacer.next_due().unwrap();
    pacer.observe(due, Some(due));
    let (first, _) = pacer.start_next(due).unwrap();
    (pacer, first)
}

fn drawn_kills(count: usize) -> Vec<Step> {
    let mut steps = drawn(vec!["kill".parse().unwrap()], 10, Duration::from_secs(1), 1);
    steps.truncate(count);
    steps
}

/// Serves clients until `end`, and returns the first step that begins meanwhile.
fn next_step(pacer: &mut Pacer, from: Duration, end: Duration) -> Option<Step> {
    (from.as_millis() as u64..end.as_millis() as u64).step_by(TICK_MS as usize).find_map(|ms| {
        let now = Duration::from_millis(ms);
        pacer.observe(now, Some(now));
        pacer.start_next(now).map(|(step, _)| step)
    })
}

#[test]
fn fault_that_met_no_traffic_is_drawn_again_a_few_times_unless_the_schedule_is_explicit() {
    for (is_explicit, expected) in [(false, MAX_RETRIES), (true, 0)] {
        let (mut pacer, mut step) = with_first_step_begun(drawn_kills(1), is_explicit);
        let mut ids = BTreeSet::from([step.id]);
        for seconds in 9..30 {
            let now = Duration::from_secs(seconds);
            pacer.ended(step.id, now, StepEnd::MetNoTraffic);
            let Some(again) = next_step(&mut pacer, now, now + Duration::from_secs(1)) else { continue };
            assert!(pacer.needs_load(now));
            ids.insert(again.id);
            step = again;
        }
        assert_eq!(ids.len() - 1, expected);
    }
}

#[test]
fn only_a_drawn_fault_waits_for_the_parts_while_they_have_time_left() {
    for (parts, is_explicit, begins) in [
        (Readiness::Working, false, true),
        (Readiness::Awaited, false, false),
        (Readiness::Awaited, true, true),
        (Readiness::Overdue, true, false),
        (Readiness::Failed, true, false),
    ] {
        let (mut pacer, first) = with_first_step_begun(drawn_kills(2), is_explicit);
        let healed = Duration::from_millis(end_ms(&first));
        pacer.ended(first.id, healed, StepEnd::TookEffect);
        pacer.observe_parts(parts);
        assert_eq!(next_step(&mut pacer, healed, Duration::from_secs(9)).is_some(), begins, "{parts:?}");
    }
}

#[test]
fn a_fault_inside_a_request_repeats_as_soon_as_the_system_serves() {
    let kill = drawn(vec!["kill".parse().unwrap()], 10, Duration::from_secs(1), 1).remove(0);
    let step = Step { at_ms: 0, for_ms: 50, after: Some(Trigger::Request), awaits_recovery: true, ..kill };
    assert!(simulate(vec![step], 5, false, INSTANT).steps.len() > 30);
}

/// Runs a first round of kills with these ranks, each of 3 s in a slot of 4 s.
fn first_round(ranks: &[u8], completes_first_round: bool, system: System) -> Run {
    let planned = kills(&Vec::from_iter((0..ranks.len() as u64).map(|at| (1000 + 4000 * at, 3000))));
    let ranked = |(step, rank): (Step, &u8)| Step { first_round_rank: Some(*rank), ..step };
    let pacing = Pacing {
        time_limit: Duration::from_secs(30),
        recovery_limit: Duration::from_secs(20),
        required: ["kill".to_owned()].into(),
        limits_downtime: true,
        completes_first_round,
        ..Pacing::default()
    };
    simulate_with(planned.into_iter().zip(ranks).map(ranked).collect(), pacing, system)
}

#[test]
fn the_load_ends_with_the_first_round_unless_the_user_has_limited_it() {
    let complete = first_round(&[1; 15], true, INSTANT);
    assert_eq!(complete.steps.len(), 15);
    assert_eq!(complete.load_ms, complete.steps[14].2);
    let limited = first_round(&[1; 15], false, INSTANT);
    assert!(limited.load_ms == 30_000 && 2 * limited.served_ms >= limited.load_ms, "{}", limited.served_ms);
}

#[test]
fn a_slow_system_gets_the_most_revealing_steps_of_the_round_within_90_seconds() {
    let ranks = [&[0, 1][..], &[4; 12], &[0, 0, 1]].concat();
    let run = first_round(&ranks, true, System { restart_ms: 5000, ..INSTANT });
    let begun = Vec::from_iter(run.steps.iter().map(|(step, ..)| step.first_round_rank.unwrap()));
    assert!(begun.starts_with(&[0, 1, 4]) && begun.ends_with(&[4, 0, 0, 1]), "{begun:?}");
    assert!(run.steps.iter().all(|(.., healed)| *healed < 90_000));
}

#[test]
fn a_skipped_fault_is_tried_again_unless_the_servers_have_other_users() {
    for (is_in_round, retries_skipped, expected) in
        [(false, true, MAX_SECOND_TRIES), (true, true, 1 + MAX_SECOND_TRIES), (false, false, 0)]
    {
        let planned = Step { first_round_rank: is_in_round.then_some(0), ..drawn_kills(1).remove(0) };
        let (mut pacer, mut step) = with_first_step_begun(vec![planned], false);
        pacer.pacing.retries_skipped = retries_skipped;
        let mut tries = 0;
        for seconds in 9..30 {
            let now = Duration::from_secs(seconds);
            pacer.ended(step.id, now, StepEnd::Skipped);
            let Some(again) = next_step(&mut pacer, now, now + Duration::from_secs(1)) else { continue };
            assert!(pacer.needs_load(now));
            tries += 1;
            step = again;
        }
        assert_eq!(tries, expected);
    }
}

#[test]
fn the_first_fault_waits_for_further_clients() {
    let mut pacer =
        Pacer::new(kills(&[(0, 100)]), Some(Pacing { time_limit: Duration::MAX, ..Pacing::default() }));
    for are_awaited in [true, false] {
        pacer.observe_clients(are_awaited);
        assert_eq!(next_step(&mut pacer, Duration::ZERO, Duration::from_secs(1)).is_some(), !are_awaited);
    }
}
