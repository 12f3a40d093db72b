//! Varieties of the `network` fault.

use machines::nodes::links::Hold;
use network::{Conditions, Delay, Distribution, Endpoint, Loss, client_number};
use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::variety::{Definition, Draw, Unit, Variety, effect, log_uniform, varieties};

/// The varieties of `network`.
pub const VARIETIES: &[Variety] = &varieties::<_, { TABLE.len() }>(TABLE);

pub(crate) const CUT: &str = "cut";
pub(crate) const RESET: &str = "reset";
pub(crate) const CLOSE: &str = "close";
pub(crate) const STATUS: &str = "status";
pub(crate) const DEFAULT_STATUS: u16 = 503;
pub(crate) const HALF_OPEN: &str = "half-open";
pub(crate) const LATE: &str = "late";

pub(crate) const NEEDS_SOCKETS: &str = "it acts on TCP connections, which these servers do not have; use real \
    servers, or partition:unreachable or partition:one-client";

pub(crate) const HOLD: &str = "hold";
pub(crate) const HOLD_LINK: &str = "hold-link";
pub(crate) const STALL: &str = "stall";
const HOLD_MESSAGE: &str = "hold-message";
const REPLAY: &str = "replay";

/// The varieties that hold a link until they are healed. They have no conditions.
pub(crate) const HOLDS_LINKS: [&str; 2] = [HOLD, HOLD_LINK];
/// The varieties that only a simulation has. Their `delay` is the longest time by which a message is late.
pub(crate) const HOLDS_MESSAGES: [&str; 3] = [STALL, HOLD_MESSAGE, REPLAY];

/// The share of requests that `late` holds while it holds no other.
const LATE_SHARE: f64 = 0.2;

const TABLE: &[Definition<Draw<Conditions>>] = &[
    Definition::fair(
        "delay",
        "delays packets by the amount on average, with jitter",
        Some(Unit::Time),
        |amount, rng| Conditions { delay: Some(delay(amount, rng)), ..Conditions::default() },
    ),
    Definition::fair("lag", "delays every packet by exactly the amount", Some(Unit::Time), |amount, rng| {
        Conditions { delay: Some(constant_delay(amount, rng)), ..Conditions::default() }
    }),
    Definition::fair(
        "loss",
        "drops the given share of packets independently",
        Some(Unit::Share),
        |amount, rng| losing(share(amount, 0.3, rng)),
    ),
    Definition::fair(
        "burst-loss",
        "drops the given share of packets in bursts",
        Some(Unit::Share),
        |amount, rng| {
            let burst = rng.random_range(3.0..=20.0);
            Conditions { loss: Some(Loss { share: share(amount, 0.3, rng), burst }), ..Conditions::default() }
        },
    ),
    Definition::fair(
        "duplicate",
        "duplicates the given share of packets",
        Some(Unit::Share),
        |amount, rng| Conditions { duplicate: share(amount, 0.5, rng), ..Conditions::default() },
    ),
    Definition::fair("reorder", "reorders the given share of packets", Some(Unit::Share), |amount, rng| {
        Conditions { reorder: share(amount, 0.5, rng), ..Conditions::default() }
    }),
    Definition::fair(
        "corrupt",
        "corrupts the given share of packets, which checksums detect",
        Some(Unit::Share),
        |amount, rng| Conditions { corrupt: share(amount, 0.2, rng), ..Conditions::default() },
    ),
    Definition::opt_in(
        "tamper",
        "modifies the given share of packets and fixes their checksums (Byzantine)",
        Some(Unit::Share),
        |amount, rng| Conditions { tamper: share(amount, 0.05, rng), ..Conditions::default() },
    ),
    Definition::fair("rate", "limits the bandwidth to the amount", Some(Unit::Rate), |amount, rng| {
        let rate = amount.unwrap_or_else(|| log_uniform(rng, 200.0, 5000.0));
        Conditions { rate_kbit: Some(rate as u32), ..Conditions::default() }
    }),
    Definition::fair("mixed", "combines delay, loss, duplication and reordering", None, |amount, rng| {
        Conditions {
            delay: Some(delay(None, rng)),
            loss: Some(Loss { share: share(amount, 0.1, rng), burst: 1.0 }),
            duplicate: share(amount, 0.1, rng),
            reorder: share(amount, 0.2, rng),
            ..Conditions::default()
        }
    }),
    Definition::opt_in(CUT, "silently blocks the clients' connections", None, |_, _| losing(1.0)),
    Definition::opt_in(
        RESET,
        "resets the connections of clients and between roles, at the given share of requests and replies",
        Some(Unit::Share),
        |amount, rng| losing(share(amount, 0.2, rng)),
    ),
    Definition::opt_in(
        HALF_OPEN,
        "closes the given share of those connections on the server's side only",
        Some(Unit::Share),
        |amount, _| losing(amount.unwrap_or(0.5)),
    ),
    Definition::opt_in(
        LATE,
        "holds single requests for the amount, or by default until their client has given up",
        Some(Unit::Time),
        |amount, rng| Conditions {
            delay: amount.map(|_| constant_delay(amount, rng)),
            reorder: LATE_SHARE,
            ..Conditions::default()
        },
    ),
    Definition::opt_in(HOLD, "queues what the nodes send, and releases it at once", None, |_, _| {
        Conditions::default()
    }),
    Definition::opt_in(
        HOLD_LINK,
        "the same for one link: from a node to the next, or from n1 to n3 as `hold-link@n1+n3`",
        None,
        |_, _| Conditions::default(),
    ),
    Definition::opt_in(
        STALL,
        "holds simulated messages, and those behind them, for up to the amount",
        Some(Unit::Time),
        |amount, rng| Conditions { reorder: log_uniform(rng, 0.05, 0.5), ..late_by(amount, rng) },
    ),
    Definition::opt_in(
        HOLD_MESSAGE,
        "holds simulated messages for up to the amount, while later ones pass",
        Some(Unit::Time),
        |amount, rng| Conditions { reorder: share(None, 0.5, rng), ..late_by(amount, rng) },
    ),
    Definition::opt_in(
        REPLAY,
        "delivers simulated messages again, up to the amount later",
        Some(Unit::Time),
        |amount, rng| Conditions { duplicate: share(None, 0.5, rng), ..late_by(amount, rng) },
    ),
    Definition::opt_in(CLOSE, "ends one connection in order, at the call that --when names", None, |_, _| {
        losing(1.0)
    }),
    Definition::opt_in(
        STATUS,
        "answers the HTTP call that --when names with this status, or with 503",
        Some(Unit::Count),
        |_, _| losing(1.0),
    ),
];

/// Returns what a variety holds back in place of applying its conditions, if anything.
pub(crate) fn hold(variety: &str, conditions: &Conditions) -> Option<Hold> {
    let late = Hold { longest_us: conditions.delay.map_or(0, |delay| delay.mean_us), ..Hold::default() };
    match variety {
        HOLD | HOLD_LINK => Some(Hold { is_total: true, ..Hold::default() }),
        STALL => Some(Hold { stalled: conditions.reorder, ..late }),
        HOLD_MESSAGE => Some(Hold { overtaken: conditions.reorder, ..late }),
        REPLAY => Some(Hold { replayed: conditions.duplicate, ..late }),
        _ => None,
    }
}

/// Returns whether a variety would do anything with these conditions.
///
/// # Errors
/// Fails if a condition is invalid, or if the variety would ignore it.
pub(crate) fn has_effect(variety: &str, conditions: &Conditions) -> Result<bool, String> {
    conditions.check().map_err(|error| error.to_string())?;
    let Some(hold) = hold(variety, conditions) else { return Ok(!conditions.is_normal()) };
    let (delay, none) = (conditions.delay.filter(|_| !hold.is_total), Conditions::default());
    let used = Conditions { delay, reorder: hold.stalled + hold.overtaken, duplicate: hold.replayed, ..none };
    let is_complete = hold.is_total || hold.longest_us > 0 && used != Conditions { delay, ..none };
    match variety {
        _ if used == *conditions && is_complete => Ok(true),
        HOLD | HOLD_LINK => Err(format!("`network:{variety}` takes no conditions; write `{{}}`")),
        _ => Err(format!(
            "`network:{variety}` takes a `delay` above 0 and a share in `{}`, and no other conditions",
            if variety == REPLAY { "duplicate" } else { "reorder" }
        )),
    }
}

/// Returns the links, as `(from, to)`, that a variety affects on `nodes` of the cluster `names`.
pub(crate) fn links(variety: &str, nodes: &[String], names: &[String]) -> Vec<(String, String)> {
    let next =
        |node: &String| names.iter().position(|name| name == node).map(|at| &names[(at + 1) % names.len()]);
    let is_affected = |from: &String, to: &String| match (variety, nodes) {
        (HOLD, _) => nodes.contains(from),
        (HOLD_LINK, [sender]) => from == sender && Some(to) == next(sender),
        (HOLD_LINK, [sender, receivers @ ..]) => from == sender && receivers.contains(to),
        _ => nodes.contains(from) || nodes.contains(to),
    };
    let all = names.iter().flat_map(|from| names.iter().map(move |to| (from, to)));
    all.filter(|(from, to)| from != to && is_affected(from, to))
        .map(|(from, to)| (from.clone(), to.clone()))
        .collect()
}

/// Splits the nodes and clients in parentheses, as in `network:reset(n2+client-0)`.
pub(crate) fn ends(list: &str) -> Vec<String> {
    list.split('+').map(|name| name.trim().to_owned()).collect()
}

/// Returns what is wrong with the text in parentheses. The plan checks that the names exist.
pub(crate) fn ends_error(list: &str, has_selector: bool) -> Option<String> {
    let ends = ends(list);
    let is_node_of_role =
        |name: &str| name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u8>().is_ok());
    if ends.iter().any(|name| name.parse::<Endpoint>().is_err() && !is_node_of_role(name)) {
        return Some(
            "name nodes and clients in the parentheses, as in `network:reset(n2+client-0)`".to_owned(),
        );
    }
    (has_selector && !has_only_clients(&ends))
        .then(|| "the parentheses already name the nodes; remove the selector".to_owned())
}

/// Returns whether `ends` names clients and leaves the nodes to a selector.
pub(crate) fn has_only_clients(ends: &[String]) -> bool {
    !ends.is_empty() && ends.iter().all(|name| client_number(name).is_some())
}

/// Draws conditions of the given variety, with a random amount if `amount` is `None`.
///
/// # Panics
/// Panics if `variety` is not in [`VARIETIES`].
pub fn draw(variety: &str, amount: Option<f64>, rng: &mut ChaCha8Rng) -> Conditions {
    effect(TABLE, variety)(amount, rng)
}

fn losing(share: f64) -> Conditions {
    Conditions { loss: Some(Loss { share, burst: 1.0 }), ..Conditions::default() }
}

fn late_by(amount_ms: Option<f64>, rng: &mut ChaCha8Rng) -> Conditions {
    let longest_ms = amount_ms.unwrap_or_else(|| log_uniform(rng, 500.0, 5000.0));
    Conditions { delay: Some(constant_delay(Some(longest_ms), rng)), ..Conditions::default() }
}

fn constant_delay(amount_ms: Option<f64>, rng: &mut ChaCha8Rng) -> Delay {
    Delay { jitter_us: 0, distribution: Distribution::default(), ..delay(amount_ms, rng) }
}

fn share(amount: Option<f64>, max: f64, rng: &mut ChaCha8Rng) -> f64 {
    amount.unwrap_or_else(|| log_uniform(rng, 0.02, max))
}

fn delay(amount_ms: Option<f64>, rng: &mut ChaCha8Rng) -> Delay {
    let mean_us = (amount_ms.unwrap_or_else(|| log_uniform(rng, 5.0, 200.0)) * 1000.0).abs() as u64;
    let distribution = match rng.random_range(0..3) {
        0 => Distribution::Uniform,
        1 => Distribution::Normal,
        _ => Distribution::Pareto,
    };
    Delay { mean_us, jitter_us: mean_us / 4, distribution }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn delay_has_jitter_and_lag_has_none() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut drawn = |variety| draw(variety, Some(50.0), &mut rng).delay.unwrap();
        assert_eq!((drawn("lag").mean_us, drawn("lag").jitter_us), (50_000, 0));
        assert!(drawn("delay").jitter_us > 0);
    }
}
