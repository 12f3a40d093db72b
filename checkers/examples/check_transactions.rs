//! Checks which isolation levels a history of transactions satisfies.
//!
//! `cargo run -p checkers --example check_transactions`

use checkers::formats::{self, Format};
use checkers::transactions::history::Holds;
use checkers::transactions::{Guarantee, Isolation, Level, ListAppend};
use checkers::{Budget, Checker};

/// Write skew, in Jepsen's EDN: each transaction reads the key that the other appends to and finds it
/// empty.
const HISTORY: &str = "
{:index 0 :time 10 :type :invoke :process 0 :f :txn :value [[:r :x nil] [:append :y 1]]}
{:index 1 :time 11 :type :invoke :process 1 :f :txn :value [[:r :y nil] [:append :x 1]]}
{:index 2 :time 20 :type :ok :process 0 :f :txn :value [[:r :x []] [:append :y 1]]}
{:index 3 :time 21 :type :ok :process 1 :f :txn :value [[:r :y []] [:append :x 1]]}
";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let history = formats::read(Format::Edn, HISTORY.as_bytes())?;
    for model in ["serializable", "snapshot-isolation"] {
        let promise = Guarantee::models(&[model])?;
        let result = ListAppend { promise }.check(&history, &Budget::default());
        println!("{model}: {}. {}", result.verdict, result.reason);
    }
    // `Isolation` decides a level completely instead of looking for named anomalies.
    for level in [Level::Serializable, Level::SnapshotIsolation, Level::ReadAtomic] {
        let result = Isolation::new(level, Holds::Lists).check(&history, &Budget::default());
        println!("{}: {} ({})", level.name(), result.verdict, result.algorithm);
    }
    Ok(())
}
