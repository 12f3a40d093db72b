//! The ways in which a call can fail, and the argument that chooses among them.

use std::fmt;
use std::time::Duration;

use calls::{CallPoint, PointError, Stage};
use thiserror::Error;

use crate::engine::plan::driven::LONGEST;
use crate::faults::runner::variations::Variation;

const ALL: &str = "all";
/// Outlasts the default retries of ioredis (10.5 s), boto3 (15 s) and MongoDB's drivers (30 s).
const OUTAGE_BOUND: Duration = Duration::from_secs(35);
/// Outlasts the common timeout of 5 s.
const LATE_BOUND: Duration = Duration::from_secs(6);
const SHORTEST_BOUND: Duration = Duration::from_millis(1);

/// In the order in which they are tried. The resets show which others can differ, and the slow ones come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Reset,
    Error,
    Cut,
    Reconnect,
    Outage,
    Late,
}

impl Kind {
    pub(super) const ALL: [Kind; 6] =
        [Kind::Reset, Kind::Error, Kind::Cut, Kind::Reconnect, Kind::Outage, Kind::Late];

    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Reset => "reset",
            Kind::Error => "error",
            Kind::Cut => "cut",
            Kind::Reconnect => "reconnect",
            Kind::Outage => "outage",
            Kind::Late => "late",
        }
    }

    fn named(name: &str) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name))
    }

    /// Says what happened in a trial. The point alone says that of a reset.
    pub(super) fn effect(self) -> Option<&'static str> {
        match self {
            Kind::Reset => None,
            Kind::Error => Some("the caller got an error of its protocol"),
            Kind::Cut => Some("the answer was cut short"),
            Kind::Reconnect => Some("the connection was reset, and so was the next one"),
            Kind::Outage => Some("this call and all later ones failed"),
            Kind::Late => Some("the answer was late"),
        }
    }

    pub(super) fn usual_bound(self) -> Option<Duration> {
        match self {
            Kind::Outage => Some(OUTAGE_BOUND),
            Kind::Late => Some(LATE_BOUND),
            Kind::Reset | Kind::Error | Kind::Cut | Kind::Reconnect => None,
        }
    }
}

/// The fault of one trial.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Attempt {
    pub(super) kind: Kind,
    pub(super) point: CallPoint,
    /// The requests of a new connection that pass before it is reset.
    pub(super) passing: u64,
    /// A lasting fault ends this long after it has struck, unless the block ends earlier.
    pub(super) bound: Option<Duration>,
}

impl Attempt {
    /// Returns the entry of `--faults` that it builds on.
    pub(super) fn entry(&self) -> &'static str {
        match self.kind {
            Kind::Reset | Kind::Reconnect | Kind::Outage => "network:reset",
            Kind::Error | Kind::Cut => "network:close",
            Kind::Late => "network:late",
        }
    }

    pub(super) fn variation(&self) -> Option<Variation> {
        match self.kind {
            Kind::Reset | Kind::Cut => None,
            Kind::Error => Some(Variation::ErrorAnswer),
            Kind::Reconnect => Some(Variation::Reconnection { passing: self.passing }),
            Kind::Outage => Some(Variation::Outage),
            Kind::Late => Some(Variation::Yielding),
        }
    }

    /// Returns its name among the faults of a test.
    pub(super) fn label(&self) -> String {
        match self.kind.effect() {
            Some(effect) => format!("{self} ({effect})"),
            None => format!("{} {self}", self.entry()),
        }
    }
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Chosen { kind: self.kind, point: self.point.clone() }.fmt(f)
    }
}

/// The one fault to which a user has narrowed a sweep.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Chosen {
    pub(super) kind: Kind,
    pub(super) point: CallPoint,
}

impl Chosen {
    pub(super) fn parse(text: &str) -> Result<Self, PointError> {
        let with_kind = text.trim().split_once(' ').and_then(|(word, rest)| Some((Kind::named(word)?, rest)));
        let point = with_kind.map_or(text, |(_, rest)| rest).parse()?;
        Ok(Chosen { kind: with_kind.map_or(Kind::Reset, |(kind, _)| kind), point })
    }
}

impl fmt::Display for Chosen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Kind::Reset => write!(f, "{}", self.point),
            kind => write!(f, "{} {}", kind.name(), self.point),
        }
    }
}

#[derive(Debug, Error)]
pub(super) enum SelectionError {
    #[error("`faults` is empty; write `all`, or leave it out")]
    Empty,
    #[error(
        "`{0}` is no fault for each call; expected `all`, or a list of: reset, error, cut, reconnect, outage, late"
    )]
    Unknown(String),
    #[error("`{0}` has no length; only `outage`, `late` and `all` take one, as in `outage=2s`")]
    NotLasting(&'static str),
    #[error("the length of `{name}`: {source}")]
    Length { name: &'static str, source: durations::DurationError },
}

/// The faults that a test has asked for.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Selection {
    /// In their order.
    pub(super) kinds: Vec<Kind>,
    /// Those that the test has set. The last one of a kind counts.
    bounds: Vec<(Kind, Duration)>,
    /// Whether the test has named none, and has had only resets so far.
    pub(super) is_bare: bool,
}

impl Default for Selection {
    fn default() -> Self {
        Selection { kinds: vec![Kind::Reset], bounds: Vec::new(), is_bare: true }
    }
}

impl Selection {
    pub(super) fn all() -> Self {
        Selection { kinds: Kind::ALL.to_vec(), bounds: Vec::new(), is_bare: false }
    }

    pub(super) fn parse(text: &str) -> Result<Self, SelectionError> {
        let mut selection = Selection { kinds: Vec::new(), bounds: Vec::new(), is_bare: false };
        for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            selection.add(entry)?;
        }
        selection.kinds = Vec::from_iter(Kind::ALL.into_iter().filter(|kind| selection.kinds.contains(kind)));
        if selection.kinds.is_empty() { Err(SelectionError::Empty) } else { Ok(selection) }
    }

    fn add(&mut self, entry: &str) -> Result<(), SelectionError> {
        let (name, length) =
            entry.split_once('=').map_or((entry, None), |(name, it)| (name.trim(), Some(it)));
        let (name, kinds) = match Kind::named(name) {
            Some(kind) => (kind.name(), vec![kind]),
            None if name.eq_ignore_ascii_case(ALL) => (ALL, Kind::ALL.to_vec()),
            None => return Err(SelectionError::Unknown(results::text::shorten(name, 60))),
        };
        self.kinds.extend(&kinds);
        let Some(length) = length else { return Ok(()) };
        let lasting = Vec::from_iter(kinds.into_iter().filter(|kind| kind.usual_bound().is_some()));
        if lasting.is_empty() {
            return Err(SelectionError::NotLasting(name));
        }
        let bound = durations::parse(length.trim(), SHORTEST_BOUND..=LONGEST)
            .map_err(|source| SelectionError::Length { name, source })?;
        self.bounds.extend(lasting.into_iter().map(|kind| (kind, bound)));
        Ok(())
    }

    /// Returns the bound that the test has set for this kind.
    pub(super) fn bound(&self, kind: Kind) -> Option<Duration> {
        self.bounds.iter().rfind(|(bounded, _)| *bounded == kind).map(|(_, bound)| *bound)
    }
}

/// Returns the moment at which a fault of this kind strikes, for a point that the calls have given.
pub(super) fn moment(kind: Kind, point: &CallPoint) -> CallPoint {
    let stage = if kind == Kind::Cut { Stage::During } else { point.stage };
    CallPoint { stage, ..point.clone() }
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom;
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn a_list_is_read_as_people_type_it() {
        let selection = Selection::parse(" Late = 500ms , reset,").unwrap();
        assert_eq!(selection.kinds, [Kind::Reset, Kind::Late]);
        assert_eq!(selection.bound(Kind::Late), Some(Duration::from_millis(500)));
        let all = Selection::parse("all=2s,late=1s").unwrap();
        assert_eq!(all.kinds, Kind::ALL);
        let bounds = [Kind::Outage, Kind::Late, Kind::Cut].map(|kind| all.bound(kind).map(|it| it.as_secs()));
        assert_eq!(bounds, [Some(2), Some(1), None]);
    }

    #[test]
    fn a_wrong_list_names_its_remedy() {
        for (text, remedy) in [
            ("", "write `all`"),
            ("kill", "expected `all`"),
            ("cut=1s", "outage=2s"),
            ("late=soon", "`late`"),
        ] {
            let error = Selection::parse(text).unwrap_err().to_string();
            assert!(error.contains(remedy), "{text}: {error}");
        }
    }

    #[test]
    fn any_text_gives_an_error_or_at_least_one_kind() {
        let words = ["all", "late", "cut", "=", ",", " ", "0", "1s", "-1", "9e99", "é", "ms"];
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..5000 {
            let length = rng.random_range(0..7);
            let text = String::from_iter((0..length).map(|_| *words.choose(&mut rng).unwrap()));
            assert!(Selection::parse(&text).ok().is_none_or(|it| !it.kinds.is_empty()), "{text}");
        }
    }

    #[test]
    fn the_line_that_repeats_a_trial_is_read_back() {
        let point: CallPoint = "after:call(api->db: SELECT a FROM t)#2".parse().unwrap();
        for kind in Kind::ALL {
            let attempt = Attempt { kind, point: point.clone(), passing: 0, bound: None };
            let expected = Chosen { kind, point: point.clone() };
            assert_eq!(Chosen::parse(&attempt.to_string()), Ok(expected));
        }
    }
}
