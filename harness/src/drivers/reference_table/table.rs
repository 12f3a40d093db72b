//! Reads `table.txt`, whose first lines describe its syntax.

use checkers::registry::TRANSACTION_CONSISTENCY;
use results::compose::exit_code;
use workloads::internal::reference::Behavior;

use super::judge::{Occasion, Verdict};

pub(super) const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/drivers/reference_table");
const DEFAULT_LEVEL: &str = "strict-serializable";

/// Returns the isolation levels of `list consistency` and of SQL, the default first.
pub(super) fn levels() -> Vec<&'static str> {
    let listed = TRANSACTION_CONSISTENCY.iter().map(|level| level.name).filter(|name| *name != DEFAULT_LEVEL);
    [DEFAULT_LEVEL, "read-uncommitted", "repeatable-read"].into_iter().chain(listed).collect()
}

/// The cells of one workload with fixed options.
pub(super) struct Section {
    /// What follows `--workload`.
    pub(super) heading: String,
    promises: String,
    rules: Vec<Rule>,
}

#[derive(Clone)]
struct Rule {
    behaviors: Vec<Behavior>,
    promises: String,
    result: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expected<'a> {
    Missing,
    /// The history is that of the correct store.
    Unaffected,
    Valid,
    Unknown,
    NotRecovered,
    /// One of these anomalies, which are separated by ` or `.
    Invalid(&'a str),
    /// Such an anomaly if the operations happen to reveal it, and otherwise this exit code.
    ByChance(&'a str, u8),
}

impl<'a> Expected<'a> {
    fn of(result: &'a str) -> Self {
        match result {
            "unaffected" => Expected::Unaffected,
            "valid" => Expected::Valid,
            "unknown" => Expected::Unknown,
            "not-recovered" => Expected::NotRecovered,
            _ => match result.rsplit_once(" or ") {
                Some((anomalies, "valid")) => Expected::ByChance(anomalies, exit_code::VALID),
                Some((anomalies, "unknown")) => Expected::ByChance(anomalies, exit_code::UNKNOWN),
                _ => Expected::Invalid(result),
            },
        }
    }

    pub(super) fn matches(self, Verdict { exit_code, anomalies }: &Verdict) -> bool {
        match self {
            Expected::Missing | Expected::Unaffected => false,
            Expected::Valid => *exit_code == exit_code::VALID,
            Expected::Unknown => *exit_code == exit_code::UNKNOWN,
            Expected::NotRecovered => *exit_code == exit_code::NOT_RECOVERED,
            Expected::ByChance(_, otherwise) if *exit_code == otherwise => true,
            Expected::Invalid(names) | Expected::ByChance(names, _) => {
                *exit_code == exit_code::INVALID
                    && names.split(" or ").any(|name| anomalies.iter().any(|it| it == name))
            }
        }
    }
}

impl Rule {
    fn parse(line: &str) -> Self {
        let fields: Vec<&str> = line.split('|').map(str::trim).collect();
        let [behaviors, promises, result, reason @ ..] = &fields[..] else {
            panic!("too few fields in {line}")
        };
        let behavior =
            |name| Behavior::by_name(name).unwrap_or_else(|| panic!("no behavior `{name}` in {line}"));
        let behaviors: Vec<Behavior> = behaviors.split_whitespace().map(behavior).collect();
        let is_surprising = |behavior: &Behavior| match Expected::of(result) {
            Expected::Valid => behavior.is_broken(),
            Expected::Invalid(_) | Expected::NotRecovered => !behavior.is_broken(),
            Expected::Unknown | Expected::ByChance(..) => true,
            Expected::Missing | Expected::Unaffected => false,
        };
        assert!(
            !reason.is_empty() || !behaviors.iter().any(is_surprising),
            "this cell needs a reason: {line}"
        );
        Rule { behaviors, promises: (*promises).to_owned(), result: (*result).to_owned() }
    }

    fn covers(&self, promise: Option<&str>, nodes: u32) -> bool {
        let fits = |word: &str| word == "*" || Some(word) == promise || (word == "one-node" && nodes == 1);
        self.promises.split_whitespace().any(fits)
    }
}

impl Section {
    pub(super) fn has_levels(&self) -> bool {
        self.promises == "levels"
    }

    /// Returns the promises, the default first. A workload without that option has only `None`.
    pub(super) fn promises(&self) -> Vec<Option<&str>> {
        match self.promises.as_str() {
            "" => vec![None],
            "levels" => levels().into_iter().map(Some).collect(),
            names => names.split_whitespace().map(Some).collect(),
        }
    }

    /// Returns the lines that are about a further run.
    pub(super) fn occasions(&self) -> impl Iterator<Item = (Occasion, Behavior, Expected<'_>)> {
        let rules = self.rules.iter().filter_map(|rule| Some((Occasion::named(&rule.promises)?, rule)));
        rules.flat_map(|(occasion, rule)| {
            rule.behaviors.iter().map(move |behavior| (occasion, *behavior, Expected::of(&rule.result)))
        })
    }

    /// Returns the result on three nodes.
    pub(super) fn expected(&self, behavior: Behavior, promise: Option<&str>) -> Expected<'_> {
        self.expected_on(3, behavior, promise)
    }

    pub(super) fn expected_on(&self, nodes: u32, behavior: Behavior, promise: Option<&str>) -> Expected<'_> {
        let rule =
            self.rules.iter().find(|rule| rule.behaviors.contains(&behavior) && rule.covers(promise, nodes));
        rule.map_or(Expected::Missing, |rule| Expected::of(&rule.result))
    }
}

pub(super) fn read() -> Vec<Section> {
    let text = std::fs::read_to_string(format!("{DIR}/table.txt")).unwrap();
    let (mut common, mut sections) = (Vec::new(), Vec::<Section>::new());
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(heading) = line.strip_prefix("== ") {
            let (heading, promises) = heading.split_once(" | ").unwrap_or((heading, ""));
            sections.push(Section {
                heading: heading.to_owned(),
                promises: promises.to_owned(),
                rules: Vec::new(),
            });
        } else {
            sections.last_mut().map_or(&mut common, |section| &mut section.rules).push(Rule::parse(line));
        }
    }
    sections.iter_mut().for_each(|section| section.rules.extend(common.iter().cloned()));
    sections
}
