//! The format of the lines in a simulated server's `server.log`, which a later check reads back.

use std::fmt::Write;

/// A line such as `1.500000s  INFO ready`.
pub struct LogLine<'a> {
    /// The virtual time, as written.
    pub time: &'a str,
    /// What the program printed, if the line has the level `INFO`.
    pub printed: Option<&'a str>,
}

impl<'a> LogLine<'a> {
    pub(super) fn write(log: &mut String, micros: u64, line: &str) {
        // Writing to a `String` cannot fail.
        let _ = writeln!(log, "{}.{:06}s {line}", micros / 1_000_000, micros % 1_000_000);
    }

    /// Returns `None` unless the simulator has written the line.
    pub fn read(line: &'a str) -> Option<Self> {
        let (time, rest) = line.trim_start().split_once(' ')?;
        let (seconds, micros) = time.strip_suffix('s')?.split_once('.')?;
        let is_time =
            micros.len() == 6 && seconds.bytes().chain(micros.bytes()).all(|it| it.is_ascii_digit());
        is_time.then(|| LogLine { time, printed: rest.trim_start().strip_prefix("INFO ") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_it_writes_and_no_other_line() {
        let mut log = String::new();
        LogLine::write(&mut log, 1_500_000, " INFO   File \"a.py\"");
        let line = LogLine::read(log.trim_end()).unwrap();
        assert_eq!((line.time, line.printed), ("1.500000s", Some("  File \"a.py\"")));
        assert!(LogLine::read("1.5s INFO ready").is_none());
    }
}
