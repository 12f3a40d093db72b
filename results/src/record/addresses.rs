//! Replaces node names by the addresses of existing servers in text for people.

use std::collections::BTreeMap;

use checkers::Evidence;
use serde_json::Value as Json;

use crate::record::early_end::CAUSE;
use crate::record::evidence::PROGRAM;
use crate::record::mentions::{is_of_users_checker, string_length};
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::{FromValue, ServerEvent};
use crate::record::run_results::RunResults;
use crate::text::{shorten, visible};

const MAX_ADDRESS_CHARS: usize = 300;

/// The address of each node that the user gave or that was discovered.
#[derive(Clone, Debug, Default)]
pub struct Addresses(BTreeMap<String, String>);

impl FromIterator<(String, String)> for Addresses {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(nodes: I) -> Self {
        // A discovered address is text from a server.
        let safe = |address: String| visible(&shorten(&address, MAX_ADDRESS_CHARS)).into_owned();
        let named = nodes.into_iter().filter(|(node, _)| !node.is_empty());
        Addresses(named.map(|(node, address)| (node, safe(address))).collect())
    }
}

impl Addresses {
    pub(crate) fn of(log: &NemesisLog) -> Self {
        let servers = log.marks_of::<ServerEvent>().map(|mark| ServerEvent::read(&mark.value));
        servers.filter_map(|server| Some((server.node, server.address?))).collect()
    }

    /// Replaces each word that is a node name. A name inside a host name, address, path or selector
    /// stays, as in `n1.example.com`, `n1:6379`, `nodes/n1` and `kill@n1`. So does quoted text, which is a
    /// user's value or message.
    pub fn replace(&self, text: &str) -> String {
        let mut out = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(start) = rest.find('"') {
            // A shortened value lacks its last quote.
            let end = string_length(&rest[start..]).map_or(rest.len(), |length| start + length);
            out += &self.replace_words(&rest[..start]);
            out += &rest[start..end];
            rest = &rest[end..];
        }
        out + &self.replace_words(rest)
    }

    /// Replaces names before and after the longest of the `kept` texts that `text` repeats.
    fn replace_around(&self, text: &str, kept: &[String]) -> String {
        let repeated = kept.iter().filter(|it| text.contains(it.as_str())).max_by_key(|it| it.len());
        match repeated.and_then(|it| Some((it, text.split_once(it.as_str())?))) {
            Some((kept, (before, after))) => self.replace(before) + kept + &self.replace(after),
            None => self.replace(text),
        }
    }

    fn replace_words(&self, text: &str) -> String {
        let is_separator = |c: char| !c.is_alphanumeric() && !"._-/:@".contains(c);
        let mut out = String::with_capacity(text.len());
        for piece in text.split_inclusive(is_separator) {
            let word = piece.trim_end_matches(is_separator).trim_end_matches(['.', ':']);
            out.push_str(self.0.get(word).map_or(word, String::as_str));
            out.push_str(&piece[word.len()..]);
        }
        out
    }

    /// Replaces names in all strings and keys.
    pub(crate) fn replace_in_json(&self, value: &mut Json) {
        match value {
            _ if self.0.is_empty() => {}
            Json::String(text) => *text = self.replace(text),
            Json::Array(items) => items.iter_mut().for_each(|item| self.replace_in_json(item)),
            Json::Object(fields) => {
                for (name, mut field) in std::mem::take(fields) {
                    self.replace_in_json(&mut field);
                    fields.insert(self.replace(&name), field);
                }
            }
            _ => {}
        }
    }

    /// Replaces names in sentences, except those of users' checkers. Fields that programs compare with the history
    /// keep the names.
    pub(crate) fn replace_in_results(&self, results: &mut RunResults) {
        if self.0.is_empty() {
            return;
        }
        let RunResults { reason, headline, checkers, coverage, stats, recovery, .. } = results;
        let mut summaries = vec![reason];
        let mut users_sentences = Vec::new();
        let mut texts = vec![&mut coverage.reason, &mut recovery.reason];
        texts.extend(coverage.faults.iter_mut().flat_map(|fault| &mut fault.reasons));
        texts.extend(stats.impacts.iter_mut().map(|impact| &mut impact.fault));
        texts.extend(stats.operations.errors.iter_mut().map(|group| &mut group.error));
        if let Some(headline) = headline {
            summaries.push(&mut headline.sentence);
            texts.extend(&mut headline.faults);
        }
        for (_, result) in &mut checkers.0 {
            if result.algorithm == PROGRAM || result.evidence.iter().any(|it| is_of_users_checker(result, it))
            {
                users_sentences.push(result.reason.clone());
                users_sentences.extend(result.evidence.iter().map(|it| it.sentence().to_owned()));
                continue;
            }
            if let Some(cause) = result.details.get_mut(CAUSE) {
                self.replace_in_json(cause);
            }
            texts.push(&mut result.reason);
            if let Some(Json::String(note)) = result.details.get_mut("note") {
                texts.push(note);
            }
            for evidence in &mut result.evidence {
                match evidence {
                    Evidence::Finding(found) => {
                        texts.extend(found.steps.iter_mut().chain([&mut found.sentence]))
                    }
                    Evidence::SetElement(found) => texts.push(&mut found.sentence),
                    Evidence::Linearizability(found) => texts.push(&mut found.sentence),
                    Evidence::TransactionCycle(found) => texts.push(&mut found.sentence),
                    _ => {}
                }
            }
        }
        for text in texts {
            *text = self.replace(text);
        }
        for text in summaries {
            *text = self.replace_around(text, &users_sentences);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checkers::evidence::Finding;
    use checkers::{CheckResult, History};

    use super::*;
    use crate::coverage::Requirements;
    use crate::record::check_results::{CheckerResult, CheckerResults};
    use crate::record::coverage::Coverage;
    use crate::record::early_end::RunError;

    fn addresses() -> Addresses {
        [("n1".to_owned(), "db:6379".to_owned())].into_iter().collect()
    }

    #[test]
    fn a_quoted_value_keeps_a_word_that_is_a_node_name() {
        for (text, expected) in [
            (r#"n1 returned "n1 \" n1" on n1"#, r#"db:6379 returned "n1 \" n1" on db:6379"#),
            (r#"n1 returned "a n1 b…"#, r#"db:6379 returned "a n1 b…"#),
        ] {
            assert_eq!(addresses().replace(text), expected);
        }
    }

    #[test]
    fn a_users_checker_keeps_a_word_that_is_a_node_name() {
        for (algorithm, expected) in [(PROGRAM, "n1 and n2 differ"), ("counting", "db:6379 and n2 differ")] {
            let finding = Finding::new(&History::default(), "lost", "n1 and n2 differ".to_owned(), &[]);
            let result = CheckResult::invalid(algorithm, vec![Evidence::Finding(finding)]);
            let checked =
                CheckerResults(vec![("own".to_owned(), CheckerResult::new(result, Duration::ZERO))]);
            let coverage = Coverage::of(&History::default(), &Requirements::of_file());
            let mut results = RunResults::new(checked, coverage, Default::default(), &RunError::None);
            addresses().replace_in_results(&mut results);
            assert_eq!(results.checkers.0[0].1.evidence[0].sentence(), expected);
            assert!(results.reason.contains(expected), "{}", results.reason);
        }
    }
}
