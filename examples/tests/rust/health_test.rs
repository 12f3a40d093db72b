//! A health check must notice a Redis that hangs, and its recovery.

mod health;

use std::time::Duration;

#[test]
fn health_follows_a_pause() {
    if stormglass_test::should_skip() {
        return;
    }
    let storm = stormglass_test::Storm::start("redis");
    let redis = storm.address();
    storm.eventually(Duration::from_secs(10), || health::is_up(&redis));
    let pause = storm.fault("pause");
    assert!(!health::is_up(&redis));
    drop(pause);
    storm.eventually(Duration::from_secs(10), || health::is_up(&redis));
}
