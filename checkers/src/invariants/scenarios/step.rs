//! The values of the operations `setup`, `do` and `look`. `checkers/SCENARIOS.md` lists their fields.

use serde::Serialize;

use super::outline::{Outline, list, number, text};
use super::point::{Call, Point};
use crate::basics::cold;
use crate::record::value::{Value, to_value};

/// The operation that creates an object of a trial.
pub const SETUP: &str = "setup";
/// The operation that sends an action, or a look in place of one.
pub const DO: &str = "do";
/// The operation that reads the state.
pub const LOOK: &str = "look";

/// What a trial does between its setup and its looks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum TrialKind {
    /// Nothing. It only shows that the service works.
    #[default]
    Idle,
    /// It sends actions one after the other.
    Serial,
    /// It sends two actions concurrently.
    Race,
    /// It sends an action with a fault inside, and then again.
    Interrupted,
    /// It sends a look three times, the second time with a fault inside.
    Read,
}

/// The value of an invocation.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Step {
    /// The name of the scenario.
    pub scenario: String,
    /// The number of the trial, from 1.
    pub trial: u64,
    /// What that trial does.
    pub kind: TrialKind,
    /// The name of the request.
    pub name: String,
    /// The variable `fresh`.
    pub fresh: String,
    /// The variable `who`, for an action.
    pub who: u8,
    /// The round of a look, from 0. A round has each look of the scenario.
    pub round: u64,
    /// Whether it follows the whole wait after the load.
    pub is_last: bool,
    /// Whether the two requests of a race are sent serially, or a serial trial only shows that new objects work.
    pub is_control: bool,
    /// Whether the second action of a serial trial waits for the job of the first.
    pub waits_for_job: bool,
    /// Whether the answer is to list the calls that the service makes meanwhile.
    pub lists_calls: bool,
    /// Where the request is held in a race, or else gets its fault.
    pub point: Option<Point>,
    /// Only the first operation has it.
    pub outline: Option<Outline>,
}

/// The fields that an `ok` adds to its [`Step`]. An error has some of them, if the service has answered.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Answer {
    /// What was sent, such as `POST /items/7/orders`.
    pub request: String,
    /// The HTTP status, or the exit code of a command that has failed.
    pub status: u16,
    /// The body of a success, or the beginning of any other.
    pub body: Value,
    /// Whether it is a redirect, with which a form can also be refused, or its body seems to report an error.
    pub may_be_refusal: bool,
    /// Whether its status, such as 429 or 503, can come from the service's own rules or from elsewhere.
    pub is_inconclusive: bool,
    /// Whether the connection has ended in place of an answer.
    pub is_dropped: bool,
    /// Whether the target file does not fit the answer, as when that is only one page.
    pub is_mistake: bool,
    /// Whether a request of this trial that has timed out still waits for its answer.
    pub has_open_request: bool,
    /// The seconds in the header `Retry-After`.
    pub retry_after: u64,
    /// The values that a setup has kept, by name.
    pub kept: Value,
    /// See [`Step::lists_calls`].
    pub calls: Vec<Call>,
    /// Whether a fault was in force since the previous `ok`.
    pub is_disturbed: bool,
    /// Whether the request of this trial has reached its point.
    pub is_struck: bool,
}

/// Returns the fields that differ from their defaults.
fn given_fields(value: &Value, default: &Value) -> Vec<(Value, Value)> {
    let defaults = default.as_map().unwrap_or_default();
    value.as_map().unwrap_or_default().iter().filter(|field| !defaults.contains(field)).cloned().collect()
}

pub(super) fn map(mut fields: Vec<(Value, Value)>) -> Value {
    cold::sort(&mut fields);
    Value::Map(fields.into())
}

impl Step {
    /// Reads the value of an invocation or of an `ok`.
    pub fn read(value: &Value) -> Self {
        let kind = match value["kind"].as_str() {
            Some("serial") => TrialKind::Serial,
            Some("race") => TrialKind::Race,
            Some("interrupted") => TrialKind::Interrupted,
            Some("read") => TrialKind::Read,
            _ => TrialKind::Idle,
        };
        Step {
            scenario: text(&value["scenario"]),
            trial: number(&value["trial"]).unwrap_or(0),
            kind,
            name: text(&value["name"]),
            fresh: text(&value["fresh"]),
            who: number(&value["who"]).unwrap_or(0) as u8,
            round: number(&value["round"]).unwrap_or(0),
            is_last: value["is_last"] == true,
            is_control: value["is_control"] == true,
            waits_for_job: value["waits_for_job"] == true,
            lists_calls: value["lists_calls"] == true,
            point: value.get("point").map(Point::read),
            outline: value.get("outline").map(Outline::read),
        }
    }

    fn fields(&self) -> Vec<(Value, Value)> {
        given_fields(&to_value(self), &to_value(&Step::default()))
    }

    /// Returns the value of its invocation.
    pub fn to_value(&self) -> Value {
        map(self.fields())
    }

    /// Returns the value of its `ok`.
    pub fn with_answer(&self, answer: &Answer) -> Value {
        let brief = Step { outline: None, point: None, ..self.clone() };
        map([brief.fields(), answer.fields()].concat())
    }
}

impl Answer {
    /// Reads the value of an `ok`, or an error.
    pub fn read(value: &Value) -> Self {
        Answer {
            request: text(&value["request"]),
            status: number(&value["status"]).unwrap_or(0) as u16,
            body: value["body"].clone(),
            may_be_refusal: value["may_be_refusal"] == true,
            is_inconclusive: value["is_inconclusive"] == true,
            is_dropped: value["is_dropped"] == true,
            is_mistake: value["is_mistake"] == true,
            has_open_request: value["has_open_request"] == true,
            retry_after: number(&value["retry_after"]).unwrap_or(0),
            kept: value["kept"].clone(),
            calls: list(&value["calls"], Call::read),
            is_disturbed: value["is_disturbed"] == true,
            is_struck: value["is_struck"] == true,
        }
    }

    fn fields(&self) -> Vec<(Value, Value)> {
        // The body is shared, and not copied.
        let head = Answer { body: Value::Nil, ..self.clone() };
        let mut fields = given_fields(&to_value(&head), &to_value(&Answer::default()));
        fields.push(("body".into(), self.body.clone()));
        fields
    }

    /// Returns the error of a request that the service has answered or dropped. Any other error is a string.
    pub fn to_error(&self) -> Value {
        map(self.fields())
    }
}
