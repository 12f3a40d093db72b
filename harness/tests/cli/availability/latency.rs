//! `--max-latency` on stored runs.

use serde_json::json;

use super::stored::{Answer, FAIL, LOAD_END, OK, Stored, Turn, during};

const ANOMALY: &str = "high-latency";

fn limited(percentile: f64) -> Stored {
    Stored::with_limit(json!({"kind": "max-latency", "percentile": percentile, "ms": 50}))
}

#[test]
fn the_percentile_is_the_nearest_rank() {
    // After the first success of each client, 500 operations count.
    let slow =
        |count: u64| limited(99.0).traffic(0..50_400, 100, during(1000..1000 + 100 * count, Answer::Ok(80)));
    slow(5).check().assert_kept();
    slow(6).check().assert_broken(ANOMALY).says("reason", "80 ms, and 6 of 500 operations took longer");
    limited(100.0).load(|_| Answer::Ok(50)).check().assert_kept();
}

#[test]
fn only_slow_failures_count() {
    limited(99.0).load(during(10_000..20_000, Answer::Fail(300))).check().assert_broken(ANOMALY);
    let mostly_down = |it: &Turn| if it.time < 10_000 { Answer::Ok(80) } else { FAIL };
    limited(50.0).load(mostly_down).check().assert_broken(ANOMALY);
}

#[test]
fn the_start_of_a_client_and_the_time_after_the_load_do_not_count() {
    limited(100.0).load(during(0..400, Answer::Ok(300))).check().assert_kept();
    limited(100.0).load(|_| OK).traffic(LOAD_END..70_000, 100, |_| Answer::Ok(300)).check().assert_kept();
}

#[test]
fn a_stalled_harness_excuses_only_the_operations_that_it_delayed() {
    let slow = || limited(100.0).load(during(10_000..10_400, Answer::Ok(2000)));
    slow().stall(10_010..12_000).check().assert_stalled();
    slow().stall(20_000..22_000).check().assert_broken(ANOMALY);
}

#[test]
fn a_load_that_was_cut_short_is_not_judged() {
    let slow = || limited(50.0).traffic(0..5000, 100, |_| Answer::Ok(80));
    slow().without_phases(&["recovery"]).check().has_status("untested");
    slow().without_phases(&["heal", "recovery"]).check().has_status("untested");
}
