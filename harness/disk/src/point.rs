//! Names a moment among a server's file operations, such as `after:rename(snap/*)#2`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

const ALL_FILES: &str = "**";
const RESTART: &str = "@restart";
const FIRST_START: &str = "@first-start";
const MAX_CHARS: usize = 1000;
/// Each `x` is a hexadecimal digit.
const UUID: &[u8] = b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
/// Most libraries begin a temporary name like this, and draw at least so many characters.
pub(super) const TEMPORARY: &str = "tmp";
const MIN_DRAWN: usize = 6;

/// A kind of call that changes the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operation {
    /// A write, but not through `mmap`.
    Write,
    /// Also fdatasync and msync.
    Fsync,
    /// Its file is the new name.
    Rename,
    /// Also mkdir and links.
    Create,
    /// Also fallocate.
    Truncate,
    /// Also rmdir.
    Delete,
}

impl Operation {
    /// In the order of their declaration.
    pub const ALL: [Operation; 6] =
        [Self::Write, Self::Fsync, Self::Rename, Self::Create, Self::Truncate, Self::Delete];

    /// Returns the name in a trigger.
    pub fn name(self) -> &'static str {
        ["write", "fsync", "rename", "create", "truncate", "delete"][self as usize]
    }
}

/// When the calls of a point begin to count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Since {
    /// At once, on a running server.
    Now,
    /// With a restart of the server.
    Restart,
    /// With a start on an empty data directory.
    FirstStart,
}

impl Since {
    fn suffix(self) -> &'static str {
        match self {
            Since::Now => "",
            Since::Restart => RESTART,
            Since::FirstStart => FIRST_START,
        }
    }
}

/// A moment at which the disk stops a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct FilePoint {
    /// Whether the call has taken effect. It has not returned in either case.
    pub is_after: bool,
    /// The kind of call.
    pub operation: Operation,
    /// A valid glob, relative to the data directory.
    pub files: String,
    /// Counts the matching calls, from 1.
    pub occurrence: u32,
    /// When the count begins.
    pub since: Since,
}

impl FromStr for FilePoint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() > MAX_CHARS {
            return Err(format!("a trigger has at most {MAX_CHARS} characters"));
        }
        let bad =
            |problem: String| format!("{problem} in `{text}`; write, for example, `after:rename(snap/*)#2`");
        let (is_after, rest) = match text.trim().split_once(':') {
            Some(("after", rest)) => (true, rest),
            Some(("before", rest)) => (false, rest),
            _ => return Err(bad("`before:` or `after:` is missing".to_owned())),
        };
        let (name, files, rest) = match rest.split_once('(') {
            Some((name, rest)) => {
                let (files, rest) = rest.rsplit_once(')').ok_or_else(|| bad("`)` is missing".to_owned()))?;
                (name, files.strip_prefix("./").unwrap_or(files), rest)
            }
            None => {
                let (name, rest) = rest.split_at(rest.find(['#', '@']).unwrap_or(rest.len()));
                (name, ALL_FILES, rest)
            }
        };
        let operation = Operation::ALL.into_iter().find(|it| it.name() == name.trim()).ok_or_else(|| {
            bad(format!("`{name}` is not one of {}", Operation::ALL.map(Operation::name).join(", ")))
        })?;
        if files.is_empty() || files.starts_with('/') || files.split('/').any(|part| part == "..") {
            return Err(bad("the glob must be a path within the data directory".to_owned()));
        }
        glob::Pattern::new(files).map_err(|error| bad(format!("invalid glob ({})", error.msg)))?;
        let named = [Since::Restart, Since::FirstStart].into_iter().find(|it| rest.ends_with(it.suffix()));
        let since = named.unwrap_or(Since::Now);
        let rest = &rest[..rest.len() - since.suffix().len()];
        let number =
            if rest.is_empty() { Some(1) } else { rest.strip_prefix('#').and_then(|it| it.parse().ok()) };
        let occurrence = number.filter(|number| *number > 0).ok_or_else(|| {
            bad(format!(
                "only `#` with a number from 1, and then `{RESTART}` or `{FIRST_START}`, may end the trigger"
            ))
        })?;
        Ok(FilePoint { is_after, operation, files: files.to_owned(), occurrence, since })
    }
}

impl fmt::Display for FilePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", if self.is_after { "after" } else { "before" }, self.operation.name())?;
        if self.files != ALL_FILES {
            write!(f, "({})", self.files)?;
        }
        if self.occurrence > 1 {
            write!(f, "#{}", self.occurrence)?;
        }
        f.write_str(self.since.suffix())
    }
}

impl TryFrom<String> for FilePoint {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<FilePoint> for String {
    fn from(point: FilePoint) -> String {
        point.to_string()
    }
}

/// Replaces each UUID by a number. Its short groups can consist of letters, and would pass for words.
fn without_uuids(path: &str) -> String {
    let fits = |(byte, form): (u8, &u8)| if *form == b'x' { byte.is_ascii_hexdigit() } else { byte == *form };
    let is_uuid = |text: &str| text.bytes().zip(UUID).all(fits);
    let mut path = path.to_owned();
    while let Some(at) = (0..path.len()).find(|at| path.get(*at..at + UUID.len()).is_some_and(is_uuid)) {
        path.replace_range(at..at + UUID.len(), "0");
    }
    path
}

/// Returns a glob for a path and for those like it, in which numbers and names that are plainly random are `*`.
/// [`TemporaryNames`](super::temporary_names::TemporaryNames) finds the other random names.
pub(super) fn glob_of(path: &str) -> String {
    let path = without_uuids(path);
    let mut glob = String::new();
    for run in path.as_bytes().chunk_by(|a, b| a.is_ascii_alphanumeric() == b.is_ascii_alphanumeric()) {
        // Runs end only at ASCII characters, so each is valid text.
        let text = String::from_utf8_lossy(run);
        let parts = || run.chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
        let numbers = parts().filter(|part| part[0].is_ascii_digit()).count();
        let is_hex = run.iter().all(u8::is_ascii_hexdigit) && (numbers > 0 || run.len() >= 8);
        if !run[0].is_ascii_alphanumeric() {
            glob += &glob::Pattern::escape(&text);
        } else if text.strip_prefix(TEMPORARY).is_some_and(|drawn| drawn.len() >= MIN_DRAWN) {
            glob += TEMPORARY;
            glob.push('*');
        } else if is_hex || numbers > 1 {
            glob.push('*');
        } else {
            glob.extend(
                parts()
                    .map(|it| if it[0].is_ascii_digit() { "*".into() } else { String::from_utf8_lossy(it) }),
            );
        }
    }
    glob
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn mistakes_are_named() {
        for (text, problem) in [
            ("rename(x)", "`before:` or `after:`"),
            ("after:move(x)", "not one of write, fsync"),
            ("after:rename(x", "`)` is missing"),
            ("after:rename(/var/x)", "within the data directory"),
            ("after:rename(a**)", "invalid glob"),
            ("after:rename#0", "a number from 1"),
            ("after:rename@restart#2", "a number from 1"),
            ("after:rename@restart@first-start", "a number from 1"),
        ] {
            assert!(text.parse::<FilePoint>().unwrap_err().contains(problem), "{text}");
        }
    }

    #[test]
    fn numbers_and_random_names_become_stars() {
        let paths = [
            "pg_wal/00000001000000000000000A",
            "wal/0-1f.wal",
            "db/MANIFEST-07",
            "log7.tmp",
            "tmpk3j2x",
            "é[a]",
        ];
        assert_eq!(
            paths.map(glob_of),
            ["pg_wal/*", "wal/*-*.wal", "db/MANIFEST-*", "log*.tmp", "*", "é[[]a[]]"]
        );
    }

    #[test]
    fn one_uuid_or_temporary_name_shows_that_it_is_random() {
        let paths =
            ["tmp/5f0c21aa-eaae-4bcd-beef-0123456789ab/part.1", ".tmpAbcdef", ".tmpA1b2c3", "tmpfile"];
        assert_eq!(paths.map(glob_of), ["tmp/*/part.*", ".tmp*", ".tmp*", "tmpfile"]);
    }

    #[test]
    fn the_points_that_earlier_releases_have_stored_still_match() {
        for (stored, path) in [
            ("after:create(tmp/*-eaae-*-*-*)", "tmp/5f0c21aa-eaae-4bcd-8eef-0123456789ab"),
            ("before:fsync(.*)", ".tmpA1b2c3"),
        ] {
            let point: FilePoint = stored.parse().unwrap();
            assert_eq!(point.to_string(), stored);
            assert!(crate::walk::matches(&glob::Pattern::new(&point.files).unwrap(), path.as_ref()));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn the_point_of_any_file_can_be_read_back_and_matches_it(path in "[a-c0-2é(#][a-z0-9é*?()#@. \\[\\]-]{0,9}(/[a-z1*]{1,4})?") {
            let point = FilePoint { is_after: true, operation: Operation::Write, files: glob_of(&path), occurrence: 2, since: Since::FirstStart };
            prop_assert_eq!(point.to_string().parse(), Ok(point.clone()));
            prop_assert!(crate::walk::matches(&glob::Pattern::new(&point.files).unwrap(), path.as_ref()));
        }

        #[test]
        fn no_text_panics(text in "(after|before):(write)?[()#@*a-z0-9é/]{0,12}") {
            if let Ok(point) = text.parse::<FilePoint>() {
                prop_assert_eq!(point.to_string().parse(), Ok(point));
            }
        }
    }
}
