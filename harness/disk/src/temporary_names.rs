//! Learns which names of files are random, such as those of `mkstemp`.
//!
//! One name does not show that: `data.qwerty` may be fixed. But a directory seldom has many fixed names with the same
//! length and punctuation, so such a *family* gets one glob, with the beginning that its members share.

use std::collections::BTreeMap;

use glob::Pattern;

use super::point::{TEMPORARY, glob_of};

/// This many names of one family are not fixed, unless they differ only in numbers.
const MIN_NAMES: usize = 6;
/// A fixed name can have the shape of the random ones, so one of them may lack the common beginning.
const MIN_SHARING: usize = MIN_NAMES - 1;
/// These bound the memory.
const MAX_FAMILIES: usize = 1024;
const MAX_PATTERNS: usize = 8;

/// A piece of a name, without its letters.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Piece {
    Number,
    Word { length: usize },
    Punctuation(String),
}

/// The names of one shape in one directory.
#[derive(Debug, Default)]
struct Family {
    patterns: Vec<Pattern>,
    /// The names that no pattern matches, by their own globs.
    unmatched: BTreeMap<String, String>,
}

/// The random names among the paths that were noted.
#[derive(Debug, Default)]
pub struct TemporaryNames {
    /// By the glob of the directory, and the shape.
    families: BTreeMap<(String, Vec<Piece>), Family>,
}

/// Some libraries also draw `_` and `-`.
fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-'
}

fn pieces(name: &str) -> Vec<&str> {
    let runs = name.as_bytes().chunk_by(|a, b| is_of_word(*a) == is_of_word(*b));
    // Runs end only at ASCII characters, so each is valid text.
    runs.filter_map(|run| std::str::from_utf8(run).ok()).collect()
}

fn shape(name: &str) -> Vec<Piece> {
    let of_piece = |piece: &str| match piece {
        _ if piece.bytes().all(|byte| byte.is_ascii_digit()) => Piece::Number,
        _ if piece.bytes().all(is_of_word) => Piece::Word { length: piece.len() },
        _ => Piece::Punctuation(piece.to_owned()),
    };
    pieces(name).into_iter().map(of_piece).collect()
}

/// Returns the glob for the pieces that the names of a family have at one position.
fn common_glob(pieces: &[&str]) -> String {
    if let Some(fixed) =
        pieces.iter().find(|it| pieces.iter().filter(|other| other == it).count() >= MIN_SHARING)
    {
        return glob_of(fixed);
    }
    let is_shared = |start: &&str| pieces.iter().filter(|it| it.starts_with(*start)).count() >= MIN_SHARING;
    let mut longest = "";
    for piece in pieces {
        // A number that the names share now, such as the date, will change.
        let letters = piece.find(|it: char| it.is_ascii_digit()).unwrap_or(piece.len());
        let start = (longest.len()..=letters).rev().filter_map(|length| piece.get(..length)).find(is_shared);
        longest = start.unwrap_or(longest);
    }
    format!("{longest}*")
}

impl Family {
    fn pattern_of(&self, name: &str) -> Option<&Pattern> {
        self.patterns.iter().find(|pattern| pattern.matches(name))
    }

    /// Returns whether it has gained a pattern.
    fn learn(&mut self, name: &str, glob: &str) -> bool {
        if self.patterns.len() >= MAX_PATTERNS || self.pattern_of(name).is_some() {
            return false;
        }
        // A disk has seen the other names, or this one is plainly random. Others may have a `_` that hides that.
        if glob != glob_of(name) || glob.contains(&format!("{TEMPORARY}*")) {
            self.patterns.extend(Pattern::new(glob));
            return true;
        }
        self.unmatched.insert(glob.to_owned(), name.to_owned());
        if self.unmatched.len() < MIN_NAMES {
            return false;
        }
        let names = std::mem::take(&mut self.unmatched);
        let split = Vec::from_iter(names.values().map(|name| pieces(name)));
        let at_position = |at: usize| common_glob(&Vec::from_iter(split.iter().map(|name| name[at])));
        let common = String::from_iter((0..split[0].len()).map(at_position));
        self.patterns.extend(Pattern::new(&common));
        true
    }
}

impl TemporaryNames {
    /// Notes a path and the glob that it has had so far. Returns whether earlier paths may have another glob now.
    pub fn learn(&mut self, path: &str, glob: &str) -> bool {
        let mut has_learned = false;
        let mut directory = String::new();
        for (name, mut own_glob) in path.split('/').zip(glob.split('/')) {
            let key = (directory.clone(), shape(name));
            if self.families.len() < MAX_FAMILIES || self.families.contains_key(&key) {
                let family = self.families.entry(key).or_default();
                has_learned |= family.learn(name, own_glob);
                own_glob = family.pattern_of(name).map_or(own_glob, Pattern::as_str);
            }
            directory += own_glob;
            directory.push('/');
        }
        has_learned
    }

    /// Returns the glob of a path, in which each random name has the glob of its family.
    pub fn glob(&self, path: &str, glob: &str) -> String {
        let mut merged = String::new();
        for (name, own_glob) in path.split('/').zip(glob.split('/')) {
            let family = self.families.get(&(merged.clone(), shape(name)));
            merged += family.and_then(|it| it.pattern_of(name)).map_or(own_glob, Pattern::as_str);
            merged.push('/');
        }
        merged.pop();
        merged
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const RANDOM: [&str; 8] =
        ["qwerty", "Zx_vbn", "pl0kmn", "HGFDSA", "a1B2c3", "m-nbVc", "uiopas", "Tyghbn"];

    fn globs(paths: &[String]) -> Vec<String> {
        let mut names = TemporaryNames::default();
        for path in paths {
            names.learn(path, &glob_of(path));
        }
        let mut all = BTreeSet::new();
        for path in paths {
            let glob = names.glob(path, &glob_of(path));
            assert!(crate::walk::matches(&Pattern::new(&glob).unwrap(), path.as_ref()), "{glob}: {path}");
            all.insert(glob);
        }
        Vec::from_iter(all)
    }

    #[test]
    fn random_names_get_one_glob_wherever_they_are() {
        for (template, glob) in [
            (".tmpX", ".tmp*"),
            ("X", "*"),
            ("db/data.X", "db/data.*"),
            ("wal-X.part", "wal-*.part"),
            ("staging/X/meta", "staging/*/meta"),
            ("17.X.X", "*.*.*"),
            ("copy20270104X", "copy*"),
            ("é[X]", "é[[]*[]]"),
        ] {
            assert_eq!(globs(&RANDOM.map(|it| template.replace('X', it))), [glob]);
        }
    }

    #[test]
    fn fixed_names_stay_apart_even_with_the_shape_of_random_ones() {
        let mut paths =
            Vec::from(["index.old", "log", "lock", "manifests", "wal/7", "wal/8"].map(String::from));
        paths.extend(RANDOM.map(|it| format!("new{it}")));
        assert_eq!(globs(&paths), ["index.old", "lock", "log", "manifests", "new*", "wal/*"]);
    }

    #[test]
    fn a_glob_that_a_disk_has_learned_holds_for_the_names_of_other_runs() {
        let mut names = TemporaryNames::default();
        assert!(names.learn("db/data.qwerty", "db/data.*"));
        assert_eq!(names.glob("db/data.HGFDSA", "db/data.HGFDSA"), "db/data.*");
        assert_eq!(names.glob("data.HGFDSA", "data.HGFDSA"), "data.HGFDSA");
    }
}
