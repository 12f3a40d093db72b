//! A custom model, checked against a recorded history.
//!
//! `cargo run -p checkers --example write_a_model`

use checkers::{Budget, Checker, HistoryError, Linearizability, Recorder, Spec, ValueRef};

/// A light switch, initially off. `toggle` returns the new state.
struct Switch;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Toggle;

impl Spec for Switch {
    type State = bool;
    type Input = Toggle;
    type Output = bool;

    fn initial(&self) -> bool {
        false
    }

    fn apply(&self, on: &mut bool, _: &Toggle) -> bool {
        *on = !*on;
        *on
    }

    fn parse_input(&self, f: &str, _: ValueRef<'_>) -> Option<Toggle> {
        (f == "toggle").then_some(Toggle)
    }

    fn parse_output(&self, _: &Toggle, result: ValueRef<'_>) -> Option<bool> {
        result.as_bool()
    }
}

fn main() -> Result<(), HistoryError> {
    // Two clients toggle in turn and both see the switch turn on, which is a violation.
    let recorder = Recorder::new();
    recorder.client().invoke("toggle", ()).ok(true);
    recorder.client().invoke("toggle", ()).ok(true);

    println!("{}", Linearizability::new(Switch).check(&recorder.history()?, &Budget::default()));
    Ok(())
}
