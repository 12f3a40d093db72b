//! "Did you mean" suggestions for misspelled names.

/// The minimum length, in bytes, for input to be matched as a substring of a name.
const MIN_SUBSTRING_BYTES: usize = 3;
/// The maximum edit distance of a suggestion, as a fraction of its length.
const MAX_DISTANCE_RATIO: f64 = 0.5;

/// Returns a suffix for an error message that suggests the closest name, or an empty string if none is
/// close.
pub fn did_you_mean(given: &str, known: &[&str]) -> String {
    // A substring of a long name identifies it despite a large edit distance.
    let containing = known.iter().filter(|name| given.len() >= MIN_SUBSTRING_BYTES && name.contains(given));
    if let Some(name) = containing.min_by_key(|name| name.len()) {
        return format!(" (did you mean `{name}`?)");
    }
    let nearest = known.iter().map(|name| (strsim::levenshtein(given, name), name)).min();
    match nearest {
        Some((distance, name))
            if distance as f64 <= MAX_DISTANCE_RATIO * name.chars().count().max(1) as f64 =>
        {
            format!(" (did you mean `{name}`?)")
        }
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_only_close_names() {
        assert_eq!(did_you_mean("partion", &["kill", "partition"]), " (did you mean `partition`?)");
        assert_eq!(did_you_mean("xyzzy", &["kill", "pause"]), "");
        assert_eq!(did_you_mean("", &["kill"]), "");
        let bugs = ["raft.vote-not-persisted", "raft.retry-executes-twice"];
        assert_eq!(did_you_mean("raft.vote", &bugs), " (did you mean `raft.vote-not-persisted`?)");
    }
}
