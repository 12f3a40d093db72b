//! Checks whether the history of a register is linearizable.
//!
//! `cargo run -p checkers --example check_a_history`

use checkers::jsonl::{self, TruncatedTail};
use checkers::models::Register;
use checkers::{Budget, Checker, Linearizability};

/// Process 1 reads 1, although the write of 2 completed before the read began.
const HISTORY: &str = r#"
{"time":10,"process":0,"type":"invoke","f":"write","value":1}
{"time":20,"process":0,"type":"ok","f":"write","value":1}
{"time":30,"process":0,"type":"invoke","f":"write","value":2}
{"time":40,"process":0,"type":"ok","f":"write","value":2}
{"time":50,"process":1,"type":"invoke","f":"read","value":null}
{"time":60,"process":1,"type":"ok","f":"read","value":1}
"#;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let history = jsonl::read(HISTORY.trim_start().as_bytes(), TruncatedTail::Refuse)?.history;
    let result = Linearizability::new(Register).check(&history, &Budget::default());
    println!("{result}");
    Ok(())
}
