//! The limits on the settings of a shuffle.

use serving::internal::shuffle::{Deed, Shuffle};

pub(crate) const NEEDS_MESSAGES: &str = "it decides about whole messages, which only a simulation and Maelstrom's programs have; use --backend simulated";

const MAX_FAILOVER_MS: u64 = 600_000;
const MAX_MOVES: usize = 20_000;

/// Returns what is wrong with the settings of a schedule.
pub(crate) fn check(settings: &Shuffle) -> Result<(), String> {
    if !(1..=MAX_FAILOVER_MS).contains(&settings.failover_ms) {
        return Err("the failover time of a shuffle must be from 1 ms to 10 minutes".to_owned());
    }
    if settings.loss_percent > 100 {
        return Err("`loss_percent` of a shuffle must be from 0 to 100".to_owned());
    }
    if settings.loss_percent > 0 && !settings.may.contains(&Deed::Lose) {
        return Err("`loss_percent` of a shuffle needs `lose` in `may`".to_owned());
    }
    if settings.moves.len() > MAX_MOVES {
        return Err(format!("a shuffle has at most {MAX_MOVES} moves"));
    }
    for (number, made) in (1..).zip(&settings.moves) {
        let problem = match made.does {
            deed if !settings.may.contains(&deed) => "is not among those in `may`",
            _ if made.nth == 0 => "needs an `nth` from 1",
            _ if made.nodes.is_empty() => "needs `nodes`",
            deed if deed.is_on_links() && made.peers.is_empty() => "needs `peers`",
            deed if made.single && deed != Deed::Reorder => "takes no `single`; use `reorder`",
            _ if made.single && made.only.is_none() => "needs `only` beside `single`",
            Deed::Repeat if made.only.is_none() || made.number.is_none() => "needs `only` and `number`",
            Deed::Repeat => continue,
            _ if made.for_us == 0 => "needs a `for_us` above 0",
            Deed::Reorder | Deed::Lose => continue,
            _ if made.only.is_some() => "takes no `only`",
            _ => continue,
        };
        return Err(format!("move {number} of the shuffle, `{}`, {problem}", made.does.name()));
    }
    Ok(())
}
