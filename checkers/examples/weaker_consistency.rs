//! Checks a non-linearizable history for sequential consistency and measures its staleness.
//!
//! `cargo run -p checkers --example weaker_consistency`

use checkers::formats::{self, Format};
use checkers::models::Register;
use checkers::sequential::{Scope, Sequential};
use checkers::{Budget, Checker, Linearizability, Staleness};

/// Process 1 reads the old value 3 ms after the new one was acknowledged.
const HISTORY: &str = "
{:index 0 :time 1000000 :type :invoke :process 0 :f :write :value 1}
{:index 1 :time 2000000 :type :ok :process 0 :f :write :value 1}
{:index 2 :time 3000000 :type :invoke :process 0 :f :write :value 2}
{:index 3 :time 4000000 :type :ok :process 0 :f :write :value 2}
{:index 4 :time 7000000 :type :invoke :process 1 :f :read :value nil}
{:index 5 :time 8000000 :type :ok :process 1 :f :read :value 1}
";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let history = formats::read(Format::Edn, HISTORY.as_bytes())?;
    let linearizable = Linearizability::new(Register).check(&history, &Budget::default());
    println!("linearizable: {}. {}", linearizable.verdict, linearizable.reason);
    // Sequential consistency needs an order that respects each process's order. It ignores real time.
    let sequential = Sequential::of_registers(Register, Scope::Whole).check(&history, &Budget::default());
    println!("sequential: {} ({})", sequential.verdict, sequential.algorithm);
    // Tolerate two versions and 3 ms. The measured staleness is reported for every verdict.
    let staleness = Staleness { max_k: Some(2), max_stale_ns: Some(3_000_000) };
    let result = staleness.check(&history, &Budget::default());
    println!("staleness: {}", result.verdict);
    for (name, value) in &result.details {
        println!("  {name}: {value}");
    }
    Ok(())
}
