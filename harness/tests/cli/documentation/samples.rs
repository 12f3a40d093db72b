//! Keeps the sample output in the README and the manual true. `UPDATE_DOCS=1` rewrites it.
//!
//! A sample is a code block marked `output` directly below one marked `sh`. It is the standard output of that
//! block's last command. The commands run in an empty directory with `examples/`, and must repeat exactly, as a
//! seeded simulation does.

use std::fs;
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;

use super::{commands, pages_in, root};
use crate::program::{TestDir, finish, stormglass};

/// The text between a sample's commands and its output.
const SEPARATOR: &str = "```\n```output\n";
/// The form of the time in the name of a run's directory, with `0` for a digit.
const TIME: &[u8] = b"00000000T000000Z";

/// Runs each command, holds it to the exit code in its comment, and returns the output of the last one.
fn output_of(script: &str) -> String {
    let dir = TestDir::new();
    symlink(root().join("examples"), dir.path().join("examples")).unwrap();
    let mut output = String::new();
    for line in script.replace("\\\n", " ").lines() {
        let code = line.split_once("# exits with ").map_or(0, |(_, code)| code.parse().expect(line));
        let words = commands(line).next().and_then(|words| shlex::split(&words)).expect(line);
        let mut command = stormglass(words.iter().map(String::as_str));
        // The "run again" command begins with the name under which the program was started.
        command.arg0("stormglass").current_dir(dir.path()).env_remove("COLUMNS");
        output = finish(command).with_code(code).stdout;
    }
    output
}

fn without_times(text: &str) -> Vec<u8> {
    let mut bytes = text.as_bytes().to_vec();
    let form: Vec<u8> = text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte }).collect();
    for (start, window) in form.windows(TIME.len()).enumerate() {
        if window == TIME {
            bytes[start..start + TIME.len()].copy_from_slice(TIME);
        }
    }
    bytes
}

#[test]
fn the_pages_show_the_output_of_their_commands() {
    let is_update = std::env::var_os("UPDATE_DOCS").is_some();
    let readme = root().join("README.md");
    let mut pages = pages_in(&root().join("docs"));
    pages.push((readme.clone(), fs::read_to_string(readme).unwrap()));
    let mut count = 0;
    for (page, text) in pages {
        let mut updated = text.clone();
        // From the last sample to the first, so that a replacement moves none that is still to come.
        for (position, _) in text.rmatch_indices(SEPARATOR) {
            count += 1;
            let (_, script) = text[..position].rsplit_once("```sh\n").expect("a sample has commands");
            let start = position + SEPARATOR.len();
            let end = start + text[start..].find("```").expect("the code block ends");
            let output = output_of(script);
            if without_times(&output) != without_times(&text[start..end]) {
                let page = page.display();
                assert!(is_update, "{page} differs; run this test with UPDATE_DOCS=1\n{script}{output}");
                updated.replace_range(start..end, &output);
            }
        }
        if updated != text {
            fs::write(page, updated).unwrap();
        }
    }
    assert!(count >= 4, "only {count} samples were found");
}
