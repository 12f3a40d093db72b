//! Keeps a stack trace from pushing its message out of the quoted end of a log.
//!
//! Rust, Go, Node.js, Java and Ruby print the message first. Python prints it last, but its cause first.

/// The lines of a long trace that are quoted.
const KEPT: usize = 3;
/// A validation error has a few lines for each field.
const MAX_MESSAGE_LINES: usize = 50;

/// Recognizes the first frame of a Python exception that no function has caught.
pub fn is_python_top_frame(line: &str) -> bool {
    [", in <module>", ", in _run_module_as_main"].iter().any(|name| line.ends_with(name))
}

/// Recognizes `\t/src/main.go:9 +0x1d`, but not a log line such as `\tmain.go:9: disk full`.
fn is_go_place(line: &str) -> bool {
    let place = line.strip_prefix('\t').and_then(|it| it.split_once(".go:").or_else(|| it.split_once(".s:")));
    place.is_some_and(|(_, rest)| {
        rest.split(" +0x").next().is_some_and(|number| number.parse::<u32>().is_ok())
    })
}

/// Removes the `[NAME] ` with which the lines of a node's further processes begin.
pub fn without_process_name(line: &str) -> &str {
    line.strip_prefix('[').and_then(|rest| rest.split_once("] ")).map_or(line, |(_, rest)| rest)
}

/// Returns for each line whether it is part of a stack trace.
pub fn frames(lines: &[&str]) -> Vec<bool> {
    let is_goroutine = |line: &str| line.starts_with("goroutine ") && line.ends_with("]:");
    // Rust's frames, and the properties of an error in Node.js, are only recognizable by the line before them.
    let mut is_in_block = false;
    let is_frame = |(at, line): (usize, &&str)| {
        let (text, next) = (line.trim_start(), lines.get(at + 1).copied().unwrap_or_default());
        let is_indented = text.len() < line.len();
        let is_place = is_indented
            && ["at ", "from ", "... ", "[... lines matching "].iter().any(|word| text.starts_with(word));
        is_in_block = line.eq_ignore_ascii_case("stack backtrace:")
            || (is_place && line.ends_with(" {"))
            || (is_in_block && (is_indented || *line == "}" || line.starts_with("note: ")));
        is_in_block
            || is_place
            || is_go_place(line)
            || is_go_place(next)
            || is_goroutine(line)
            || (line.is_empty() && is_goroutine(next))
    };
    lines.iter().enumerate().map(is_frame).collect()
}

/// Returns for each line whether it is a frame of a Python traceback, or the source that a frame quotes.
pub fn python_frames(lines: &[&str]) -> Vec<bool> {
    let mut is_in_frame = false;
    let is_frame = |line: &&str| {
        is_in_frame = line.starts_with("  File \"") || is_in_frame && line.starts_with("    ");
        is_in_frame
    };
    lines.iter().map(is_frame).collect()
}

/// Returns a line of a Python `ExceptionGroup` without its margin, or `None` for any other line.
pub fn in_group(line: &str) -> Option<&str> {
    let text = line.strip_prefix("  ")?.trim_start().strip_prefix('|')?;
    Some(text.strip_prefix(' ').unwrap_or(text))
}

/// Returns whether a line begins or ends a member of an `ExceptionGroup`.
pub fn is_group_border(line: &str) -> bool {
    line.starts_with("  ") && line.trim_start().starts_with("+-") && line.ends_with("--------")
}

/// Returns for each line whether it is part of a stack trace in any language.
fn any_frames(lines: &[&str]) -> Vec<bool> {
    let bare: Vec<&str> = lines.iter().map(|line| without_process_name(line)).collect();
    let frames = frames(&bare);
    let python = python_frames(&bare);
    let is_group = |line: &str| in_group(line).is_some() || is_group_border(line);
    (0..bare.len()).map(|at| frames[at] || python[at] || is_group(bare[at])).collect()
}

/// Returns whether a text has a stack trace.
pub fn has_trace(text: &str) -> bool {
    any_frames(&Vec::from_iter(text.lines())).contains(&true)
}

/// Returns the last `count` lines, and all stack traces among them. A Python exception that has reached the top of its
/// program is included too, although its message may be longer than that.
pub fn last_with_traces<'a, 'l>(lines: &'a [&'l str], count: usize) -> &'a [&'l str] {
    let is_frame = any_frames(lines);
    let start_of_last = |count: usize, end: usize| {
        let before = (0..end).rev().filter(|at| !is_frame[*at]).nth(count);
        before.map_or(0, |at| at + 1)
    };
    let start = start_of_last(count, lines.len());
    let Some(last_frame) = is_frame.iter().rposition(|is_frame| *is_frame) else { return &lines[start..] };
    let heading = start_of_last(1, last_frame);
    let is_from_top = lines.get(heading + 1).is_some_and(|line| is_python_top_frame(line));
    let is_near = lines.len() - last_frame <= MAX_MESSAGE_LINES;
    if is_from_top && is_near { &lines[start.min(heading)..] } else { &lines[start..] }
}

/// Shortens each long stack trace to its start. The last line of the log stays. Of a chain of causes in Java, only
/// the last keeps any frames.
pub fn abridged<'l>(lines: &[&'l str]) -> Vec<&'l str> {
    let bare = Vec::from_iter(lines.iter().map(|line| without_process_name(line)));
    let (mut kept, mut depth) = (Vec::new(), 0);
    for (at, (line, is_frame)) in lines.iter().zip(frames(&bare)).enumerate() {
        if is_frame && line.is_empty() {
            continue;
        }
        if line.starts_with("Caused by: ") {
            kept.truncate(kept.len() - std::mem::take(&mut depth).min(KEPT + 1));
        }
        // Node.js continues the trace of an error with that of its `error` event, and the error's properties.
        let is_frame = is_frame || depth > 0 && bare[at].starts_with("Emitted 'error' event");
        depth = if is_frame { depth + 1 } else { 0 };
        if depth <= KEPT || at + 1 == lines.len() {
            kept.push(*line);
        } else if depth == KEPT + 1 {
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
            (
                "Error: ENOENT",
                "    at f (a.js:3:9)",
                "    at g (a.js:1:1) {\n  errno: -2,\n  code: 1,\n  path: 2\n}\n\nNode.js",
            ),
            (
                "Error: Connection terminated unexpectedly",
                "    at f (a.js:3:9)",
                "Emitted 'error' event on BoundPool instance at:\n    at g (b.js:1:1)\n    at h (b.js:2:1)\n    \
                 [... lines matching original stack trace ...]\n    at i (b.js:3:1) {\n  client: Client {\n    \
                 port: 1\n  }\n}\n\nNode.js v20.1.0",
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
    fn a_long_message_pushes_out_only_a_python_exception_that_a_function_may_have_caught() {
        for (function, expected) in [("<module>", "Traceback"), ("job", "field")] {
            let fields = "field\n".repeat(20);
            let log = format!(
                "serving\nTraceback\n  File \"w.py\", line 1, in {function}\n    f()\nError\n{fields}"
            );
            assert_eq!(last_with_traces(&Vec::from_iter(log.lines()), 12)[0], expected);
        }
    }

    #[test]
    fn a_chain_of_causes_keeps_every_message() {
        let frames = |count| "\tat a.B.c(B.java:3)\n".repeat(count);
        let log = format!(
            "serving\na.Error: boom\n{}Caused by: b\n{}Caused by: c\nCaused by: d\n{}",
            frames(30),
            frames(2),
            frames(1)
        );
        assert_eq!(
            abridged(&log.lines().collect::<Vec<_>>()).join("|"),
            "serving|a.Error: boom|Caused by: b|Caused by: c|Caused by: d|\tat a.B.c(B.java:3)"
        );
    }

    #[test]
    fn a_log_without_a_trace_is_quoted_as_it_is() {
        let lines = ["1: first", "", "at noon", "from n2: ping", "  detail", "last"];
        assert_eq!(abridged(last_with_traces(&lines, 5)), lines[1..]);
        assert_eq!(last_with_traces(&lines, 9), lines);
        for repeated in ["    3: a cause", "\tserver.go:12: disk full"] {
            assert_eq!(abridged(&[repeated; 9]), [repeated; 9]);
        }
    }
}
