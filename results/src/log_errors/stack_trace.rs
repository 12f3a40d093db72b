//! Keeps a stack trace from pushing its message out of the quoted end of a log.
//!
//! Rust, Go, Node.js, Java and Ruby print the message first. Python prints it last, and needs no help.

/// The lines of a long trace that are quoted.
const KEPT: usize = 3;

/// Returns whether the line at a position is part of a stack trace.
fn is_frame(lines: &[&str], at: usize) -> bool {
    let (line, next) = (lines[at], lines.get(at + 1).copied().unwrap_or_default());
    let is_go_file = |line: &str| line.starts_with('\t') && (line.contains(".go:") || line.contains(".s:"));
    let is_goroutine = |line: &str| line.starts_with("goroutine ") && line.ends_with("]:");
    let text = line.trim_start();
    let is_numbered = text.split_once(": ").is_some_and(|(number, _)| number.parse::<u16>().is_ok());
    let is_place = is_numbered || ["at ", "from ", "... "].iter().any(|word| text.starts_with(word));
    (is_place && text.len() < line.len())
        || is_go_file(line)
        || is_go_file(next)
        || is_goroutine(line)
        || (line.is_empty() && is_goroutine(next))
        || line == "stack backtrace:"
        || line.starts_with("note: Some details are omitted")
}

/// Returns the last `count` lines, and all stack traces among them.
pub fn last_with_traces<'a, 'l>(lines: &'a [&'l str], count: usize) -> &'a [&'l str] {
    let before = (0..lines.len()).rev().filter(|at| !is_frame(lines, *at)).nth(count);
    &lines[before.map_or(0, |at| at + 1)..]
}

/// Shortens each long stack trace to its start. The last line of the log stays.
pub(crate) fn abridged<'l>(lines: &[&'l str]) -> Vec<&'l str> {
    let (mut kept, mut frames) = (Vec::new(), 0);
    for (at, line) in lines.iter().enumerate() {
        let is_frame = is_frame(lines, at);
        if is_frame && line.is_empty() {
            continue;
        }
        frames = if is_frame { frames + 1 } else { 0 };
        if frames <= KEPT || at + 1 == lines.len() {
            kept.push(*line);
        } else if frames == KEPT + 1 {
            kept.push("    …");
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_of_a_long_trace_is_among_the_last_eight_lines() {
        for (start, frame, end) in [
            (
                "thread 'main' panicked at a.rs:1:2:\nboom\nstack backtrace:",
                "  10: a::b\n             at ./a.rs:1:2",
                "note: Some details are omitted, run with `RUST_BACKTRACE=full` for a verbose backtrace.",
            ),
            (
                "panic: boom\n[signal SIGSEGV]",
                "\ngoroutine 7 [running]:\nmain.f(0x1)\n\t/a/main.go:9 +0x1d",
                "",
            ),
            ("TypeError: boom", "    at f (/a/node.js:3:9)", "\nNode.js v20.1.0"),
            ("Exception in thread \"main\" a.Error: boom", "\tat a.B.c(B.java:3)", "\t... 3 more"),
            ("a.rb:1:in `f': boom (RuntimeError)", "\tfrom a.rb:2:in `g'", ""),
        ] {
            let log = format!("{}{start}\n{}{end}", "serving\n".repeat(20), format!("{frame}\n").repeat(30));
            let lines: Vec<&str> = log.lines().collect();
            let quoted = abridged(last_with_traces(&lines, 12));
            assert!(
                quoted[quoted.len() - 8..].join("\n").contains(start.lines().next().unwrap()),
                "{quoted:?}"
            );
            assert_eq!(quoted.last(), lines.last());
        }
    }

    #[test]
    fn a_log_without_a_trace_is_quoted_as_it_is() {
        let lines = ["1: first", "", "at noon", "from n2: ping", "  detail", "last"];
        assert_eq!(abridged(last_with_traces(&lines, 5)), lines[1..]);
        assert_eq!(last_with_traces(&lines, 9), lines);
    }
}
