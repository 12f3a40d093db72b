//! What each variety of `network` does, and what carries it out.
//!
//! Schedules store a name and conditions. This is the one place that gives them a meaning. Every match on
//! [`NetworkFault`] is exhaustive, so a new one does not compile until each carrier performs or refuses it.

use machines::nodes::links::{NO_MESSAGES, NO_PACKETS};
use network::{Conditions, Delay};

use super::network::{CLOSE, CUT, HALF_OPEN, HOLDS_LINKS, HOLDS_MESSAGES, LATE, RESET, STATUS, VARIETIES};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum NetworkFault {
    /// Everything arrives later, or more slowly.
    Slow(Conditions),
    /// Some traffic is overtaken.
    Reorder(Conditions),
    /// Packets are lost or changed.
    Damage,
    /// Packets arrive twice, perhaps among other troubles.
    Duplicate(Conditions),
    /// A link queues everything until it is healed.
    HoldLink,
    /// Single messages are late or repeated.
    HoldMessages,
    /// Nothing passes on a connection, and no end is told.
    Cut,
    /// This share of the requests and replies resets its connection.
    Reset { share: f64 },
    /// This share of the connections ends on the server's side only.
    HalfOpen { share: f64 },
    /// This share of the requests is held for `delay`, or else until its client has given up.
    Late { share: f64, delay: Option<Delay>, is_one_at_a_time: bool },
    /// The connection of one call ends in order.
    Close,
    /// One call of HTTP gets the status of its step, in place of its answer.
    Status,
}

/// What the traffic of a fault passes through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Carrier {
    /// Between local nodes in a sandbox.
    Switch,
    /// In front of clients and tests.
    Proxy,
    /// The same proxy between local nodes without a sandbox.
    Relays,
    /// The packet queue of an agent, between containers or hosts.
    Queue,
}

impl NetworkFault {
    /// `late_share` is the `share` of a step.
    pub(crate) fn of(variety: &str, conditions: &Conditions, late_share: Option<f64>) -> Self {
        let share = conditions.loss.map_or(0.0, |loss| loss.share);
        match variety {
            "reorder" => Self::Reorder(*conditions),
            "loss" | "burst-loss" | "corrupt" | "tamper" => Self::Damage,
            // Older schedules say `foul` for `mixed`.
            "duplicate" | "mixed" | "foul" => Self::Duplicate(*conditions),
            CUT => Self::Cut,
            RESET => Self::Reset { share },
            HALF_OPEN => Self::HalfOpen { share },
            LATE => Self::Late {
                share: late_share.unwrap_or(conditions.reorder),
                delay: conditions.delay,
                is_one_at_a_time: late_share.is_none(),
            },
            CLOSE => Self::Close,
            STATUS => Self::Status,
            _ if HOLDS_LINKS.contains(&variety) => Self::HoldLink,
            _ if HOLDS_MESSAGES.contains(&variety) => Self::HoldMessages,
            // A schedule may give any name to its conditions, which each carrier checks.
            _ => Self::Slow(*conditions),
        }
    }

    /// Returns a variety without its amounts.
    pub(crate) fn named(variety: &str) -> Self {
        Self::of(variety, &Conditions::default(), None)
    }

    /// Returns whether it acts on single connections, and not on links. The clients' proxy then has it on any backend.
    pub(crate) fn acts_on_connections(self) -> bool {
        use NetworkFault::*;
        match self {
            Cut | Reset { .. } | HalfOpen { .. } | Late { .. } | Close | Status => true,
            Slow(_) | Reorder(_) | Damage | Duplicate(_) | HoldLink | HoldMessages => false,
        }
    }

    /// Returns what it does to a call that a point holds, if it affects only that call.
    pub(crate) fn at_call(self) -> Option<AtCall> {
        use NetworkFault::*;
        match self {
            Reset { .. } => Some(AtCall::Reset),
            Close => Some(AtCall::Close),
            Status => Some(AtCall::Status),
            Late { .. } => Some(AtCall::Keep),
            Cut
            | HalfOpen { .. }
            | Slow(_)
            | Reorder(_)
            | Damage
            | Duplicate(_)
            | HoldLink
            | HoldMessages => None,
        }
    }
}

/// What happens to a held call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum AtCall {
    Reset,
    Close,
    Status,
    Keep,
}

impl Carrier {
    /// Returns why it cannot apply the fault to all traffic of a link.
    pub(crate) fn refusal(self, fault: NetworkFault) -> Option<&'static str> {
        use Carrier::*;
        use NetworkFault::*;
        match (self, fault) {
            (_, HoldMessages) => Some(NO_MESSAGES),
            (Switch | Proxy | Relays | Queue, Slow(_) | Reset { .. } | Close | Status)
            | (Switch | Proxy | Relays, Cut | HalfOpen { .. } | Late { .. })
            | (Switch | Proxy | Queue, Reorder(_))
            | (Switch | Relays, HoldLink)
            | (Switch | Queue, Damage)
            | (Switch, Duplicate(_)) => None,
            (Proxy, Damage | Duplicate(_) | HoldLink) => {
                Some("it changes packets, which the proxy for --endpoint does not see")
            }
            (Relays, Reorder(_) | Damage | Duplicate(_)) => Some(NO_PACKETS),
            (Queue, Duplicate(_) | HoldLink | Cut | HalfOpen { .. } | Late { .. }) => {
                Some("it needs the local backend")
            }
        }
    }

    /// Returns the names of the varieties that it performs.
    pub(crate) fn varieties(self) -> impl Iterator<Item = &'static str> {
        VARIETIES
            .iter()
            .map(|it| it.name)
            .filter(move |name| self.refusal(NetworkFault::named(name)).is_none())
    }

    /// Returns why a backend whose links have this carrier lacks a variety altogether.
    pub(crate) fn lack(self, variety: &str) -> Option<&'static str> {
        let fault = NetworkFault::named(variety);
        self.refusal(fault).filter(|_| !fault.acts_on_connections())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_variety_is_taken_for_a_delay_by_default() {
        let is_slow = |name: &&str| matches!(NetworkFault::named(name), NetworkFault::Slow(_));
        assert_eq!(
            Vec::from_iter(VARIETIES.iter().map(|it| it.name).filter(is_slow)),
            ["delay", "lag", "rate"]
        );
    }

    #[test]
    fn reports_know_the_faults_on_connections() {
        let names =
            VARIETIES.iter().map(|it| it.name).filter(|name| NetworkFault::named(name).acts_on_connections());
        assert_eq!(Vec::from_iter(names), model::names::CONNECTION_FAULTS);
    }
}
