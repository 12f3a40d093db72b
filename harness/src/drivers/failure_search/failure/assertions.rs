//! Reads what the Antithesis SDKs have written in their local mode (protocol 1.1).

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use results::store::file::NODES;
use results::text::shorten;
use serde_json::Value as Json;
use targets::internal::holds_assertions;

const MAX_FILE_BYTES: u64 = 16 << 20;
const MAX_ASSERTIONS: usize = 10_000;
const MAX_CHARS: usize = 300;

/// The assertions of all processes of a run, by message.
#[derive(Default)]
pub(crate) struct Assertions {
    /// A sentence about each that failed.
    pub(crate) failed: BTreeMap<String, String>,
    /// For each that a test should reach, whether this run did.
    pub(crate) reached: BTreeMap<String, bool>,
}

impl Assertions {
    pub(crate) fn read(run: &Path) -> Self {
        let mut all = Assertions::default();
        let entries = |dir: &Path| dir.read_dir().into_iter().flatten().flatten();
        for node in entries(&run.join(NODES)) {
            let files = entries(&node.path()).filter(|file| {
                file.file_name().to_str().is_some_and(holds_assertions)
                    && file.file_type().is_ok_and(|it| it.is_file())
            });
            for file in files.filter_map(|file| File::open(file.path()).ok()) {
                // A killed process leaves half a line.
                let lines = BufReader::new(file.take(MAX_FILE_BYTES)).split(b'\n').map_while(Result::ok);
                for line in lines.filter_map(|line| serde_json::from_slice::<Json>(&line).ok()) {
                    all.add(&node.file_name().to_string_lossy(), &line["antithesis_assert"]);
                }
            }
        }
        all
    }

    fn add(&mut self, node: &str, assertion: &Json) {
        let has_room = self.failed.len() + self.reached.len() < MAX_ASSERTIONS;
        let Some(message) = assertion["message"].as_str().filter(|_| has_room) else { return };
        let message = shorten(message, MAX_CHARS);
        let [is_hit, holds, must_hit] =
            ["hit", "condition", "must_hit"].map(|field| assertion[field] == true);
        let (has_failed, is_reached) = match assertion["assert_type"].as_str() {
            Some("always") => (is_hit && !holds, is_hit),
            Some("sometimes") => (false, is_hit && holds),
            Some("reachability") => (is_hit && !must_hit, is_hit),
            _ => return,
        };
        if has_failed {
            let location = &assertion["location"];
            // A program that was copied to the node has the path of one run.
            let in_node = format!("/{NODES}/{node}/");
            let place = location["file"]
                .as_str()
                .and_then(|file| file.rsplit(&in_node).next())
                .map(|file| format!(" at {file}:{}", location["begin_line"]));
            let details =
                Some(&assertion["details"]).filter(|it| it.as_object().is_some_and(|it| !it.is_empty()));
            let details = details.map(|it| format!(", with {it}"));
            let rest = shorten(&(place.unwrap_or_default() + &details.unwrap_or_default()), 2 * MAX_CHARS);
            self.failed
                .entry(message.clone())
                .or_insert(format!("the assertion \"{message}\" failed on {node}{rest}"));
        }
        if must_hit {
            *self.reached.entry(message).or_default() |= is_reached;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_type_fails_or_leaves_a_gap_as_the_protocol_says() {
        for (kind, must_hit, hit, condition, fails, reached) in [
            ("always", true, false, false, false, Some(false)),
            ("always", true, true, true, false, Some(true)),
            ("always", true, true, false, true, Some(true)),
            ("always", false, true, false, true, None),
            ("sometimes", true, true, false, false, Some(false)),
            ("sometimes", true, true, true, false, Some(true)),
            ("reachability", true, false, false, false, Some(false)),
            ("reachability", false, false, false, false, None),
            ("reachability", false, true, false, true, None),
        ] {
            let line = json!({"message": "m", "assert_type": kind, "must_hit": must_hit, "hit": hit, "condition": condition});
            let mut all = Assertions::default();
            all.add("n1", &line);
            assert_eq!(
                (all.failed.contains_key("m"), all.reached.get("m").copied()),
                (fails, reached),
                "{line}"
            );
        }
    }
}
