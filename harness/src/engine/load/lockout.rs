//! Lets clients back off from a limit on new connections. One that counts the connections which it turns away would
//! otherwise never end.
//!
//! A pause can also clear a system that is really broken. So only a limit that the run met before any fault gets one.

use std::collections::BTreeMap;
use std::time::Duration;

use checkers::Event;
use results::internal::is_dropped_connection;

const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// A client still tries twice in the time that a slow system gets.
const MAX_PAUSE: Duration = Duration::from_secs(32);

/// The last pause of each thread whose last connection was dropped.
#[derive(Default)]
pub(in crate::engine) struct Lockout(BTreeMap<u32, Duration>);

impl Lockout {
    /// Takes each completion, and returns for how long its thread pauses.
    pub(super) fn pause_after(&mut self, thread: u32, completion: &Event) -> Option<Duration> {
        let last = self.0.remove(&thread);
        let error = completion.extra.as_ref()?.error.as_ref()?.as_str()?;
        let pause = last.map_or(FIRST_PAUSE, |last| MAX_PAUSE.min(last * 2));
        is_dropped_connection(error).then(|| *self.0.entry(thread).or_insert(pause))
    }
}

#[cfg(test)]
mod tests {
    use checkers::{EventType, Process, Value};
    use model::answer::ErrorCause;

    use super::*;

    #[test]
    fn only_dropped_connections_in_a_row_lengthen_the_pause() {
        let mut lockout = Lockout::default();
        let dropped = "connection reset by peer";
        let pauses = [dropped, dropped, dropped, "500 no database", dropped].map(|error| {
            let mut completion = Event::new(0, Process::NEMESIS, EventType::Fail, "read", Value::Nil);
            completion.extra = Some(ErrorCause::Unserved.error(error).into_fields());
            lockout.pause_after(0, &completion).map(|pause| pause.as_secs())
        });
        assert_eq!(pauses, [Some(1), Some(2), Some(4), None, Some(1)]);
    }
}
