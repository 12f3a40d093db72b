//! The events and effects of a stored run, which the helpers replay without Stormglass.
//!
//! All nodes are in one recording, in their order, because they share a process: a library's global random numbers
//! repeat only if the other nodes run too. `targets/helpers/simulated/README.md` specifies the format.

use std::cell::RefCell;

use serde_json::value::RawValue;

/// The name of the file in a run's directory.
pub const EVENTS: &str = "events.jsonl";

const MAX_BYTES: usize = 128 << 20;
const TRUNCATED: &str = "{\"truncated\":true}\n";

thread_local! {
    static RECORDING: RefCell<Recording> = RefCell::default();
}

/// One line to the program, and what came of it.
pub(super) struct Step<'a> {
    /// The lines for the nodes that have stopped since the last step.
    pub(super) stops: &'a str,
    pub(super) line: &'a str,
    /// `None` if the program hung or exited.
    pub(super) answer: Option<&'a str>,
    /// Whether a crash would be no failure, so that a replay must go on after it.
    pub(super) may_crash: bool,
}

#[derive(Default)]
struct Recording {
    text: String,
    is_truncated: bool,
}

impl Recording {
    fn add(&mut self, step: &Step<'_>, max_bytes: usize) {
        if self.is_truncated {
            return;
        }
        let before = self.text.len();
        let line = step.line.trim_end();
        self.text += step.stops;
        self.text += line.strip_suffix('}').unwrap_or(line);
        if step.may_crash {
            self.text += r#","may_crash":true"#;
        }
        // A program that prints into the protocol must not make the file unreadable.
        let effects = step.answer.filter(|answer| serde_json::from_str::<Vec<&RawValue>>(answer).is_ok());
        if let Some(effects) = effects {
            self.text += r#","effects":"#;
            self.text += effects.trim();
        }
        self.text += "}\n";
        // A replay needs every step from the start, so the end is what goes.
        if self.text.len() + TRUNCATED.len() > max_bytes {
            self.text.truncate(before);
            self.text += TRUNCATED;
            self.is_truncated = true;
        }
    }
}

pub(super) fn record(step: &Step<'_>) {
    RECORDING.with_borrow_mut(|recording| recording.add(step, MAX_BYTES));
}

/// Ends this thread's recording, and returns the content of [`EVENTS`] if a program has run.
pub fn take_events() -> Option<String> {
    Some(RECORDING.take().text).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Step<'static> =
        Step { stops: "", line: "{\"node\":\"n1\"}\n", answer: Some("[]\r\n"), may_crash: false };

    #[test]
    fn a_step_has_effects_only_if_the_program_gave_a_list() {
        let mut recording = Recording::default();
        recording.add(&Step { may_crash: true, ..STEP }, MAX_BYTES);
        recording.add(&Step { stops: "{\"stop\":\"n1\"}\n", answer: Some("hello\n"), ..STEP }, MAX_BYTES);
        recording.add(&Step { answer: None, ..STEP }, MAX_BYTES);
        let expected = [
            r#"{"node":"n1","may_crash":true,"effects":[]}"#,
            r#"{"stop":"n1"}"#,
            r#"{"node":"n1"}"#,
            r#"{"node":"n1"}"#,
        ];
        assert_eq!(Vec::from_iter(recording.text.lines()), expected);
    }

    #[test]
    fn a_recording_keeps_its_limit_and_says_so_once() {
        let mut recording = Recording::default();
        for _ in 0..10 {
            recording.add(&STEP, 80);
        }
        assert_eq!(recording.text, "{\"node\":\"n1\",\"effects\":[]}\n".repeat(2) + TRUNCATED);
    }
}
