//! The protocol of the test libraries. `ci/api/libraries` runs the released libraries themselves.

use std::fs;

use serde_json::Value as Json;
use tempfile::TempDir;

use super::verdicts::assert_contains;
use super::{FIFTH, command};
use crate::driver::Driver;
use crate::program::skip_missing;

#[test]
fn live_the_requests_of_version_1_get_their_answers() {
    let samples = FIFTH.samples();
    if !targets::target::is_installed("redis-server") {
        return skip_missing("redis-server");
    }
    let dir = TempDir::new().unwrap();
    let mut driver = Driver::of(command(&dir, "drive redis -n 1 --keep"));
    for line in fs::read_to_string(samples.join("test-protocol.jsonl")).unwrap().lines() {
        let [request, result]: [Json; 2] = serde_json::from_str(line).unwrap();
        assert_contains(&driver.result(request), &result);
    }
}
