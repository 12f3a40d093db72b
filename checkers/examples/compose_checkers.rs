//! Runs several checkers on one history, one of them separately for each key.
//!
//! `cargo run -p checkers --example compose_checkers`

use checkers::formats::{self, Format};
use checkers::invariants::{Composition, PerKeyChecker};
use checkers::{Budget, Checker, SetFull, registry};

/// Two sets, with values `[key, value]`. Set 2 loses the acknowledged element 7.
const HISTORY: &str = "
{:index 0 :time 1 :type :invoke :process 0 :f :add :value [1 5]}
{:index 1 :time 2 :type :ok :process 0 :f :add :value [1 5]}
{:index 2 :time 3 :type :invoke :process 1 :f :add :value [2 7]}
{:index 3 :time 4 :type :ok :process 1 :f :add :value [2 7]}
{:index 4 :time 5 :type :invoke :process 0 :f :read :value [1 nil]}
{:index 5 :time 6 :type :ok :process 0 :f :read :value [1 [5]]}
{:index 6 :time 7 :type :invoke :process 1 :f :read :value [2 nil]}
{:index 7 :time 8 :type :ok :process 1 :f :read :value [2 []]}
";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let history = formats::read(Format::Edn, HISTORY.as_bytes())?;
    let stats = registry::checker_by_name("stats").ok_or("unknown checker `stats`")?;
    let all = Composition::new("all")
        .with_named("sets", Box::new(PerKeyChecker::new(Box::new(SetFull::default()))))
        .with_named("stats", stats);
    for (name, result) in all.results(&history, &Budget::default()) {
        println!("{name}: {}. {}", result.verdict, result.reason);
    }
    // The overall verdict is the worst of the individual ones.
    println!("overall: {}", all.check(&history, &Budget::default()).verdict);
    Ok(())
}
