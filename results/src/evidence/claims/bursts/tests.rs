//! Drives both state machines against services in virtual time.

use super::*;

const QUICK: Duration = Duration::from_millis(10);
const PATIENCE: Duration = Duration::from_secs(70);
const CLIENTS: u32 = 10;

#[derive(Clone, Copy)]
enum Reply {
    Served(Duration),
    Closed,
    Status(u16),
    Hangs,
}

const SERVED: Reply = Reply::Served(QUICK);

/// A service gets the time, and the position of the connection among those that are open.
trait Service: FnMut(Duration, u32) -> Reply {}
impl<F: FnMut(Duration, u32) -> Reply> Service for F {}

fn send(step: BurstStep, open: u32, now: &mut Duration, service: &mut impl Service) -> Burst {
    *now += step.rest + QUICK;
    let mut burst = Burst { took: QUICK, ..Burst::default() };
    for position in open..open + step.size {
        let mut error = model::answer::ErrorCause::Unserved.error("no");
        match service(*now, position) {
            Reply::Served(latency) => burst.answers.push(latency),
            Reply::Hangs => burst.unanswered += 1,
            Reply::Closed => burst.note_error(&error.into_fields(), QUICK),
            Reply::Status(status) => {
                error.code = Some(status.to_string());
                burst.note_error(&error.into_fields(), QUICK);
            }
        }
    }
    burst
}

/// Also returns when the ladder ended.
fn baseline_of(service: &mut impl Service) -> (Option<BurstBaseline>, Duration) {
    let mut ladder = Ladder::new(32, CLIENTS, PATIENCE);
    let mut now = Duration::ZERO;
    while let Some(step) = ladder.step() {
        ladder.note(&send(step, 0, &mut now, service));
        assert!(now < 2 * PATIENCE, "the ladder does not end");
    }
    (ladder.baseline(), now)
}

fn is_accused(mut before: impl Service, mut after: impl Service) -> bool {
    let mut test = BurstTest::against(baseline_of(&mut before).0.unwrap());
    let mut now = Duration::ZERO;
    let mut hanging = 0;
    while let Some(step) = test.step().filter(|_| now < PATIENCE) {
        let burst = send(step, CLIENTS, &mut now, &mut after);
        if step.size > 0 {
            test.note(&burst);
        }
        hanging += burst.unanswered;
        test.note_hanging(hanging);
    }
    test.failure("api-1").is_some()
}

fn healthy() -> impl Service {
    |_: Duration, _: u32| SERVED
}

/// One of so many connections in turn gets this reply, until it has been given `times`.
fn one_of(count: u32, reply: Reply, times: u32) -> impl Service {
    let mut connections = 0;
    move |_: Duration, _: u32| {
        connections += 1;
        if connections % count == 0 && connections / count <= times { reply } else { SERVED }
    }
}

/// Connections that were turned away count too, as in HAProxy.
fn limited(allowed: usize, window: Duration) -> impl Service {
    let mut times = Vec::new();
    move |now: Duration, _: u32| {
        times.push(now);
        times.retain(|time| *time + window > now);
        if times.len() > allowed { Reply::Closed } else { SERVED }
    }
}

#[test]
fn one_broken_process_among_many_is_found_whatever_it_answers() {
    for processes in [1, 2, 8] {
        for reply in [Reply::Closed, Reply::Status(503), Reply::Status(500), Reply::Hangs] {
            assert!(is_accused(healthy(), one_of(processes, reply, u32::MAX)), "{processes}");
        }
    }
}

#[test]
fn a_process_that_hangs_is_not_cleared_by_a_balancer_that_then_avoids_it() {
    assert!(is_accused(healthy(), one_of(2, Reply::Hangs, 14)));
}

#[test]
fn failures_that_end_are_no_accusation() {
    assert!(!is_accused(healthy(), one_of(3, Reply::Status(500), 50)));
    let breaker = |now: Duration, _: u32| if now.as_secs() < 60 { Reply::Status(500) } else { SERVED };
    assert!(!is_accused(healthy(), breaker));
}

#[test]
fn steady_errors_pass_but_do_not_cover_for_a_broken_process() {
    let steady = || one_of(20, Reply::Status(503), u32::MAX);
    assert!(!is_accused(steady(), steady()));
    assert!(is_accused(steady(), one_of(3, Reply::Status(503), u32::MAX)));
}

#[test]
fn timeouts_show_a_busy_machine_only_if_the_answers_were_nearly_as_slow() {
    for (answers_ms, error_ms, is_overloaded) in
        [([100, 300, 480], 500, true), ([10, 20, 90], 500, false), ([200, 300, 400], 5, false)]
    {
        let mut test = BurstTest::against(baseline_of(&mut healthy()).0.unwrap());
        let mut burst = Burst { answers: answers_ms.map(Duration::from_millis).to_vec(), ..Burst::default() };
        let error = model::answer::ErrorCause::Unserved.error("no free connection");
        burst.note_error(&error.into_fields(), Duration::from_millis(error_ms));
        test.note(&burst);
        assert_eq!(test.is_overloaded(), is_overloaded, "{answers_ms:?}");
    }
}

#[test]
fn a_broken_process_that_gets_whole_bursts_by_turns_is_not_taken_for_a_limit() {
    let mut bursts = 0;
    let uneven = move |_: Duration, position: u32| {
        bursts += u32::from(position == CLIENTS);
        if bursts % 2 == 1 { Reply::Status(503) } else { SERVED }
    };
    assert!(is_accused(healthy(), uneven));
}

#[test]
fn bursts_leave_room_for_the_connections_of_the_load() {
    for capacity in [1, 4, 10, 12, 20, 35, 40] {
        for beyond in [Reply::Closed, Reply::Status(503), Reply::Hangs] {
            let service = move |_: Duration, position: u32| if position < capacity { SERVED } else { beyond };
            assert!(!is_accused(service, service), "{capacity}");
        }
    }
}

#[test]
fn a_limit_on_new_connections_is_noticed_and_has_ended_before_the_load() {
    for (allowed, seconds) in [(5, 1), (20, 10), (10, 60)] {
        let mut service = limited(allowed, Duration::from_secs(seconds));
        let (baseline, end) = baseline_of(&mut service);
        assert!(baseline.unwrap().is_limited);
        assert!(matches!(service(end, 0), Reply::Served(_)), "{allowed} in {seconds} s");
        assert!(!is_accused(limited(allowed, Duration::from_secs(seconds)), |_: Duration, _: u32| {
            Reply::Closed
        }));
    }
}

#[test]
fn a_limit_does_not_cover_for_errors_that_no_limit_gives() {
    assert!(is_accused(limited(50, Duration::from_secs(1)), one_of(2, Reply::Status(500), u32::MAX)));
}

#[test]
fn a_limit_that_only_later_bursts_meet_is_no_accusation() {
    assert!(!is_accused(healthy(), limited(40, Duration::from_secs(5))));
}

#[test]
fn an_address_that_serves_no_reads_has_no_baseline() {
    assert!(baseline_of(&mut |_: Duration, _: u32| Reply::Status(503)).0.is_none());
}
