//! How the checker of scenarios compares states.

use checkers::internal::scenarios::Scenarios;
use checkers::{Budget, Checker, Verdict};
use serde_json::{Value as Json, json};

use crate::scenario_history::{history, rows};

fn verdict(serial: fn(u64, u64) -> Json, raced: fn(u64, u64) -> Json) -> Verdict {
    Scenarios.check(&history(3, serial, raced), &Budget::default()).verdict
}

fn changed(trial: u64, change: fn(&mut Vec<Json>)) -> Json {
    let mut state = rows(trial, 2);
    change(state.as_array_mut().unwrap());
    state
}

#[test]
fn ids_times_and_the_order_of_a_list_do_not_count() {
    assert_eq!(verdict(rows, |trial, _| changed(trial, |rows| rows.reverse())), Verdict::Valid);
}

#[test]
fn a_mask_hides_neither_a_duplicate_nor_a_missing_value() {
    assert_eq!(
        verdict(rows, |trial, _| changed(trial, |rows| rows[1]["id"] = rows[0]["id"].clone())),
        Verdict::Invalid
    );
    assert_eq!(verdict(rows, |trial, _| changed(trial, |rows| rows[1]["at"] = Json::Null)), Verdict::Invalid);
}

#[test]
fn the_items_of_a_list_are_compared_as_wholes() {
    fn swap(rows: &mut [Json]) {
        rows[0]["rank"] = json!(1);
        rows[1]["rank"] = json!(0);
    }
    assert_eq!(verdict(rows, |trial, _| changed(trial, |rows| swap(rows))), Verdict::Invalid);
}

#[test]
fn only_a_state_at_rest_is_accused() {
    assert_eq!(verdict(rows, |trial, _| rows(trial, 1)), Verdict::Invalid);
    assert_eq!(verdict(rows, |trial, round| rows(trial, 1 + round)), Verdict::Valid);
    assert_eq!(verdict(rows, rows), Verdict::Unknown);
}

#[test]
fn a_look_that_shows_nothing_or_other_trials_is_unknown() {
    assert_eq!(verdict(|_, _| json!([]), |_, _| json!([])), Verdict::Unknown);
    assert_eq!(verdict(|trial, acts| rows(0, trial + acts), |trial, _| rows(0, trial + 2)), Verdict::Unknown);
}

#[test]
fn a_time_among_attributes_masks_no_other() {
    fn attributes(trial: u64, acts: u64) -> Json {
        json!([{"name": "created", "value": 1_800_000_000 + trial}, {"name": "stock", "value": 100 - acts}])
    }
    assert_eq!(verdict(attributes, |trial, _| attributes(trial, 1)), Verdict::Invalid);
    assert_eq!(verdict(attributes, |trial, _| attributes(trial, 2)), Verdict::Valid);
}
