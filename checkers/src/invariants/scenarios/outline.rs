//! What a check must know about the user's scenarios. The first operation of a history has it.

use serde::{Deserialize, Serialize};

use crate::record::value::Value;

/// The scenarios of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Outline {
    /// In the order of their file.
    pub scenarios: Vec<Scenario>,
    /// The number of operations that the API has, if the file says so.
    pub api_operations: Option<u64>,
    /// Whether the run injects faults inside single requests, and sends no pairs.
    pub has_faults_inside: bool,
}

/// The requests of one scenario.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Scenario {
    /// Its name.
    pub name: String,
    /// They create the objects of a trial.
    pub setup: Vec<Request>,
    /// They change those objects.
    pub actions: Vec<Request>,
    /// The actions that `only` leaves out. They can still show that an object is blocked.
    pub spare_actions: Vec<Request>,
    /// They show their state.
    pub looks: Vec<Request>,
    /// The endings of the fields that are not compared.
    pub ignore: Vec<String>,
    /// Those of the fields that are compared as far as possible.
    pub compare: Vec<String>,
    /// Those of the lists whose order matters.
    pub ordered: Vec<String>,
    /// Those of the fields that may record a conflict or a failed attempt.
    pub traces: Vec<String>,
    /// A history of version 0.5 has none, and lacks the evidence for the rules that need them.
    pub terms: Option<Terms>,
    /// The subjects to test, such as `order+retire`, or none for all.
    pub only: Vec<String>,
}

/// What a run allows the service, and does to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Terms {
    /// How long an object may take to work again.
    pub limit_ms: u64,
    /// Whether the target declares that it finishes work later.
    pub has_delay: bool,
    /// Whether the run injects any fault.
    pub has_faults: bool,
    /// Whether a fault changes a clock, so that times cannot be compared.
    pub has_clock_faults: bool,
    /// The rules by which the run is judged, so that a stored one keeps its verdict. It is 0 in version 0.6.
    pub edition: u64,
}

/// One request of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Request {
    /// Its name, or its number in the setup.
    pub name: String,
    /// Such as `POST /items/*/orders`.
    pub route: String,
    /// Whether two copies of it differ.
    pub uses_who: bool,
    /// Whether its name or its route says that it deletes.
    pub deletes: bool,
    /// Whether it may have only a part of its effect.
    pub may_be_partial: bool,
    /// Whether it may show an earlier state under a fault or after a race.
    pub may_be_stale: bool,
    /// Whether a failed attempt may make all its retries fail.
    pub stores_failures: bool,
    /// Whether the file says which of its answers are errors despite their status.
    pub reads_errors: bool,
}

/// One copy of an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sending {
    /// The name of the action.
    pub action: String,
    /// The value of the variable `who`.
    pub who: u8,
}

impl Sending {
    /// Returns the first copy.
    pub fn of(action: &str) -> Self {
        Sending { action: action.to_owned(), who: 1 }
    }
}

/// Returns the name of a pair, which does not depend on its order.
pub fn pair_name(one: &str, other: &str) -> String {
    format!("{}+{}", one.min(other), one.max(other))
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(super) fn number(value: &Value) -> Option<u64> {
    value.as_int()?.try_into().ok()
}

pub(super) fn list<T>(value: &Value, read: fn(&Value) -> T) -> Vec<T> {
    value.as_list().unwrap_or_default().iter().map(read).collect()
}

impl Outline {
    pub(super) fn read(value: &Value) -> Self {
        Outline {
            scenarios: list(&value["scenarios"], Scenario::read),
            api_operations: number(&value["api_operations"]),
            has_faults_inside: value["has_faults_inside"] == true,
        }
    }
}

impl Scenario {
    fn read(value: &Value) -> Self {
        Scenario {
            name: text(&value["name"]),
            setup: list(&value["setup"], Request::read),
            actions: list(&value["actions"], Request::read),
            spare_actions: list(&value["spare_actions"], Request::read),
            looks: list(&value["looks"], Request::read),
            ignore: list(&value["ignore"], text),
            compare: list(&value["compare"], text),
            ordered: list(&value["ordered"], text),
            traces: list(&value["traces"], text),
            terms: Terms::read(&value["terms"]),
            only: list(&value["only"], text),
        }
    }

    pub(super) fn has_edition(&self, least: u64) -> bool {
        self.terms.is_some_and(|terms| terms.edition >= least)
    }

    /// Returns the action or the look with this name.
    pub fn request(&self, name: &str) -> Option<&Request> {
        self.actions.iter().chain(&self.spare_actions).chain(&self.looks).find(|request| request.name == name)
    }

    /// Returns whether a look has this name.
    pub fn is_look(&self, name: &str) -> bool {
        self.looks.iter().any(|look| look.name == name)
    }

    /// Returns whether the run is to test this pair, action or look. An action stands for its pairs too.
    pub fn includes(&self, subject: &str) -> bool {
        let names = |wanted: &String| wanted == subject || subject.split('+').any(|part| part == wanted);
        self.only.is_empty() || self.only.iter().any(names)
    }

    /// Returns the pairs to send concurrently. An action meets an equal copy, as after a double click, and another.
    pub fn pairs(&self) -> Vec<[Sending; 2]> {
        let mut pairs = Vec::new();
        for (at, action) in self.actions.iter().enumerate() {
            let first = Sending::of(&action.name);
            if action.uses_who {
                pairs.push([first.clone(), Sending { who: 2, ..first.clone() }]);
            }
            pairs.extend(self.actions[at..].iter().map(|other| [first.clone(), Sending::of(&other.name)]));
        }
        pairs.retain(|[one, other]| self.includes(&pair_name(&one.action, &other.action)));
        pairs
    }
}

impl Terms {
    /// The edition of new runs. From 1, some trials wait for jobs, and a masked field that an action moves is a gap.
    pub const EDITION: u64 = 1;

    fn read(value: &Value) -> Option<Self> {
        Some(Terms {
            limit_ms: number(&value["limit_ms"])?,
            has_delay: value["has_delay"] == true,
            has_faults: value["has_faults"] == true,
            has_clock_faults: value["has_clock_faults"] == true,
            edition: number(&value["edition"]).unwrap_or(0),
        })
    }
}

impl Request {
    fn read(value: &Value) -> Self {
        Request {
            name: text(&value["name"]),
            route: text(&value["route"]),
            uses_who: value["uses_who"] == true,
            deletes: value["deletes"] == true,
            may_be_partial: value["may_be_partial"] == true,
            may_be_stale: value["may_be_stale"] == true,
            stores_failures: value["stores_failures"] == true,
            reads_errors: value["reads_errors"] == true,
        }
    }
}
