//! Checks a file with a model or checker chosen at run time:
//! `check_by_name FILE (model NAME | checker NAME)`.
//!
//! `cargo run -p checkers --example check_by_name -- history.edn model cas-register`

use std::fs::File;
use std::io::{BufReader, Read};

use checkers::formats::{self, DETECT_BYTES};
use checkers::{Budget, check_guarded, registry};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [path, kind, name] = &args[..] else {
        println!("usage: check_by_name FILE (model NAME | checker NAME)");
        return Ok(());
    };
    let checker = match kind.as_str() {
        "model" => registry::linearizable_by_name(name),
        _ => registry::checker_by_name(name),
    };
    let checker = checker.ok_or_else(|| format!("unknown {kind} `{name}`"))?;

    let mut head = Vec::new();
    File::open(path)?.take(DETECT_BYTES as u64).read_to_end(&mut head)?;
    let format = formats::detect(&head, path).ok_or("unrecognized history format")?;
    let history = formats::read(format, BufReader::new(File::open(path)?))?;
    checker.understands(&history)?;

    // Use all cores, and limit the length of the search.
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let budget = Budget { max_steps: 100_000_000, threads, ..Budget::default() };
    let result = check_guarded(checker.as_ref(), &history, &budget);
    println!("{format}: {} ({}) {}", result.verdict, result.algorithm, result.reason);
    Ok(())
}
