//! A broken invariant: two statements of one [`Fact`](super::Fact) with different values.

/// How many characters of a value a sentence shows.
const SHOWN_CHARS: usize = 80;
/// A shorter value can occur in a deed by chance.
const DISTINCT_BYTES: usize = 4;

/// What one server claimed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The index of the server.
    pub server: usize,
    /// The time in microseconds.
    pub time: u64,
    /// The value. Servers in Rust spell it only while a journal is kept, because that slows a search.
    pub value: Option<String>,
    /// What the server did, as in `committed transaction 7`.
    pub deed: Option<String>,
}

/// Two statements that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disagreement {
    /// The words before `key`, by which a finding is known.
    pub subject: &'static str,
    /// The term, index or instance.
    pub key: u64,
    /// The earliest statement of the fact.
    pub first: Statement,
    /// The one that contradicts it.
    pub second: Statement,
}

impl Statement {
    fn node(&self) -> String {
        format!("n{}", self.server + 1)
    }

    /// Returns whether a sentence with the server and its deed needs no value beside them.
    fn tells_value(&self) -> bool {
        let Some(value) = &self.value else { return true };
        let is_in_deed = self.deed.as_ref().is_some_and(|deed| deed.contains(value));
        *value == self.node() || is_in_deed && value.len() >= DISTINCT_BYTES
    }
}

impl Disagreement {
    /// The subject of a fact whose key is the hash of a transaction. Findings are known by these words.
    pub const DECISION: &str = "the decision on the transaction with the hash";

    /// Returns words such as `entry 7`.
    pub fn topic(&self) -> String {
        match self.subject {
            // A hash tells a reader nothing.
            Self::DECISION => "the decision on a transaction".to_owned(),
            subject => format!("{subject} {}", self.key),
        }
    }

    /// Names both servers and both values, without a time or a full stop.
    pub fn sentence(&self) -> String {
        let Disagreement { first, second, .. } = self;
        let node = second.node();
        let other = if first.server == second.server { "it".to_owned() } else { first.node() };
        let topic = self.topic();
        let deeds = first.deed.as_deref().zip(second.deed.as_deref());
        let told =
            deeds.map(|(earlier, deed)| format!("{node} {deed} after {other} had {}", echo(deed, earlier)));
        let needs_values = !first.tells_value() || !second.tells_value();
        match (told, self.excerpts()) {
            (Some(told), Some([old, new])) if needs_values => {
                format!("{told}: {node} has {new}, but {other} had {old}")
            }
            (Some(told), _) => told,
            (None, Some([old, new])) => format!("{node} has {new} as {topic}, but {other} had {old}"),
            (None, None) => format!("{node} contradicted what {other} had taken as {topic}"),
        }
    }

    /// Says what the first server did, without its name.
    pub(super) fn first_deed(&self) -> String {
        match (&self.first.deed, self.excerpts()) {
            (Some(deed), _) => deed.clone(),
            (None, Some([old, _])) => format!("has {old} as {}", self.topic()),
            (None, None) => format!("stated {}", self.topic()),
        }
    }

    /// Returns the first and the second value. Long ones are cut around their first difference.
    fn excerpts(&self) -> Option<[String; 2]> {
        let old = self.first.value.as_deref()?;
        let new = self.second.value.as_deref()?;
        let common = old.chars().zip(new.chars()).take_while(|(one, other)| one == other).count();
        let fits = [old, new].iter().all(|value| value.chars().count() <= SHOWN_CHARS);
        let skipped = if fits { 0 } else { common.saturating_sub(SHOWN_CHARS / 2) };
        Some([old, new].map(|value| {
            let mut rest = value.chars().skip(skipped);
            let shown: String = rest.by_ref().take(SHOWN_CHARS).collect();
            let before = if skipped > 0 { "…" } else { "" };
            let after = if rest.next().is_some() { "…" } else { "" };
            format!("{before}{shown}{after}")
        }))
    }
}

/// Returns the earlier deed without the words that it shares with `deed`.
fn echo(deed: &str, earlier: &str) -> String {
    match (deed.split_once(' '), earlier.split_once(' ')) {
        _ if deed == earlier => "done the same".to_owned(),
        (Some((_, object)), Some((verb, same))) if object == same => format!("{verb} it"),
        _ => earlier.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sentence(first: [&str; 2], second: [&str; 2]) -> String {
        let statement = |server, words: [&str; 2]| {
            let [value, deed] = words.map(|text| (!text.is_empty()).then(|| text.to_owned()));
            Statement { server, time: 0, value, deed }
        };
        Disagreement { subject: "entry", key: 7, first: statement(1, first), second: statement(0, second) }
            .sentence()
    }

    #[test]
    fn a_sentence_has_each_value_once() {
        for (first, second, expected) in [
            (["2", ""], ["1", ""], "n1 has 1 as entry 7, but n2 had 2"),
            (["2", "stored it"], ["1", ""], "n1 has 1 as entry 7, but n2 had 2"),
            (["", ""], ["", ""], "n1 contradicted what n2 had taken as entry 7"),
            (["n2", "won term 3"], ["n1", "won term 3"], "n1 won term 3 after n2 had done the same"),
            (
                ["committed", "committed t7"],
                ["aborted", "aborted t7"],
                "n1 aborted t7 after n2 had committed it",
            ),
            (
                ["2", "stored 12"],
                ["1", "applied 12"],
                "n1 applied 12 after n2 had stored it: n1 has 1, but n2 had 2",
            ),
        ] {
            assert_eq!(sentence(first, second), expected);
        }
    }

    #[test]
    fn long_values_are_shown_where_they_differ() {
        let [old, new] = ["OLD", "NEW"].map(|word| format!("{0}{word}{0}", "é".repeat(300)));
        let said = sentence([&old, ""], [&new, ""]);
        assert!(said.contains("éOLDé") && said.contains("éNEWé") && said.chars().count() < 200, "{said}");
    }
}
