use checkers::{EventType, Process};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::*;

const MS: u64 = 1_000_000;
const CLIENTS: u32 = 2;
const PLAN: SteadyPlan = SteadyPlan {
    first_thread: CLIENTS,
    awaited_clients: CLIENTS,
    lanes: 1,
    connections: 8,
    pace: 50 * MS,
    spread: 500 * MS,
};

/// Returns the time and the thread of each request of ten seconds. `answer` gets both, and gives the latency and
/// the outcome. Times are in ms.
fn requests(plan: SteadyPlan, answer: impl Fn(u64, u32) -> (u64, EventType)) -> Vec<(u64, u32)> {
    let mut generator = WithSteadyClient::new(repeat(Op::new("read", Value::Nil)), plan, 100.0);
    let threads = Vec::from_iter((0..CLIENTS).map(Thread::Client));
    let mut free = Vec::from_iter((0..CLIENTS + plan.connections).map(Thread::Client));
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let mut open: Vec<(u64, Thread, EventType)> = Vec::new();
    let mut sent = Vec::new();
    for now in 0..10_000 {
        let event = |event_type| Event::new(now * MS, Process::NEMESIS, event_type, "read", Value::Nil);
        for (_, thread, outcome) in open.extract_if(.., |(end, ..)| *end <= now) {
            generator.update(thread, &event(outcome));
            free.push(thread);
        }
        let process_of = &|_| Process::NEMESIS;
        while let Next::Invoke(thread @ Thread::Client(number), _) =
            generator.next(&mut Context { time: now * MS, free: &free, threads: &threads, process_of, rng })
        {
            free.retain(|it| *it != thread);
            generator.update(thread, &event(EventType::Invoke));
            let (latency, outcome) = answer(now, number);
            open.push((now + latency, thread, outcome));
            sent.push((now, number));
        }
    }
    sent
}

fn of_steady_client(sent: &[(u64, u32)]) -> Vec<(u64, u32)> {
    sent.iter().copied().filter(|(_, thread)| *thread >= CLIENTS).collect()
}

#[test]
fn a_healthy_node_is_asked_at_a_fixed_pace_on_one_connection_and_within_the_rate() {
    let sent = requests(PLAN, |_, _| (1, EventType::Ok));
    let steady = of_steady_client(&sent);
    assert!(steady.windows(2).all(|pair| pair[1] == (pair[0].0 + 50, CLIENTS)), "{steady:?}");
    assert!(steady.len() >= 198 && (950..1050).contains(&sent.len()), "{} of {}", steady.len(), sent.len());
}

#[test]
fn a_node_is_asked_on_while_requests_hang() {
    let hang = 2000..4000;
    let sent = requests(
        PLAN,
        |now, _| if hang.contains(&now) { (5000, EventType::Info) } else { (1, EventType::Ok) },
    );
    let times = Vec::from_iter(of_steady_client(&sent).into_iter().map(|(time, _)| time));
    let times = Vec::from_iter(times.into_iter().filter(|time| *time < 4500));
    assert!(times.windows(2).all(|pair| pair[1] - pair[0] <= 500), "{times:?}");
    assert!(times.last() >= Some(&4000), "{times:?}");
}

#[test]
fn a_slow_server_gets_no_queue_and_one_that_serves_the_load_no_further_connection() {
    let slow = of_steady_client(&requests(PLAN, |_, _| (200, EventType::Ok)));
    assert!(slow.windows(2).all(|pair| pair[1].0 >= pair[0].0 + 800 && pair[1].1 == CLIENTS), "{slow:?}");
    let hangs = |now, thread| (if now > 1000 && thread >= CLIENTS { 5000 } else { 1 }, EventType::Ok);
    assert!(of_steady_client(&requests(PLAN, hangs)).iter().all(|(_, thread)| *thread == CLIENTS));
}

#[test]
fn a_node_that_hangs_leaves_its_turns_to_the_others() {
    let is_at_second = |thread: u32| thread % 2 == 1;
    let answer = |now, thread| (if now > 1000 && is_at_second(thread) { 20_000 } else { 1 }, EventType::Ok);
    let steady = of_steady_client(&requests(SteadyPlan { lanes: 2, ..PLAN }, answer));
    assert_eq!(steady.iter().filter(|(time, _)| (8000..9000).contains(time)).count(), 20);
}

#[test]
fn a_server_without_a_free_connection_is_left_to_the_load() {
    let sent =
        requests(PLAN, |_, thread| (1, if thread < CLIENTS { EventType::Ok } else { EventType::Fail }));
    assert_eq!(of_steady_client(&sent).len(), 3);
    assert!((950..1050).contains(&sent.len()), "{}", sent.len());
}
