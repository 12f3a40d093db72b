//! Says what one wait for a recovery shows.

use super::parts::Standing;
use super::{calls, parts};
use crate::evidence::slots;
use crate::record::check_results::Recovery;
use crate::record::nemesis::NemesisLog;
use crate::record::recovery_wait::{
    ClientsSeen, ConnectionDoubt, DamagedServer, Exhausted, FailingAddress, PartSeen, RecoveryEvent,
    RecoveryWait, ServersDown, Sought, Undelivered,
};
use crate::text::words::list;

impl RecoveryWait {
    /// Returns what the wait shows. `log` matters only if calls were still open.
    pub fn conclusion(&self, log: &NemesisLog) -> Recovery {
        let (recovered, reason) = match &self.awaited {
            Sought::Clients(seen) => return seen.conclusion(self.seconds, log),
            Sought::Nodes(None) => (Some(true), "every server is ready".to_owned()),
            Sought::Nodes(Some(lack)) => (Some(false), lack.clone()),
            Sought::FirstStart(lack) => {
                (Some(false), format!("no client could begin after the fault at the first start: {lack}"))
            }
            Sought::Login(error) => {
                (Some(false), format!("the old session works, but a new login fails: {error}"))
            }
            Sought::Credential(error) => {
                let doubt = "The service may have lost the user, or the credential may have expired; \
                             log in with one that stays valid, or see whether this one still works";
                (None, format!("the old session works, but a new login is rejected: {error}. {doubt}"))
            }
            Sought::Address(FailingAddress { address, tried, failed, error, usual_percent }) => {
                let usual =
                    if *usual_percent == 0 { "none".to_owned() } else { format!("{usual_percent} %") };
                let reason = format!(
                    "{failed} of the last {tried} new connections to {address} failed, and {usual} before the run: {error}"
                );
                (Some(false), reason)
            }
            Sought::Slots(unowned) => {
                let reason = format!(
                    "no server owns the {}, which had witness keys",
                    slots::named(&slots::ranges(unowned))
                );
                (Some(false), reason)
            }
            Sought::Part(part) => (Some(false), part.reason()),
            Sought::Upgrade(upgrade) => (Some(false), upgrade.reason()),
            Sought::Element(Undelivered { has_backlog: true }) => {
                (None, "the queue was still delivering older elements; raise --recovery-limit".to_owned())
            }
            Sought::Element(_) => (
                Some(false),
                "delivery stopped: no element that was sent after healing was delivered".to_owned(),
            ),
            Sought::Job(Undelivered { has_backlog: true }) => (
                None,
                "the workers were still running older jobs; lower --rate or raise --recovery-limit"
                    .to_owned(),
            ),
            Sought::Job(_) => (
                Some(false),
                "delivery stopped: no job that was submitted after healing was started".to_owned(),
            ),
        };
        Recovery { recovered, seconds: self.seconds, reason }
    }

    /// Returns the event that records the wait.
    pub fn into_event(self, log: &NemesisLog) -> RecoveryEvent {
        RecoveryEvent { conclusion: self.conclusion(log), seen: self }
    }
}

impl ClientsSeen {
    /// Returns whether every client gets answers, changes included. The final phase of a run needs no more.
    pub fn are_served(&self) -> bool {
        self.served_after.is_some() && !self.refuses_changes
    }

    /// Returns whether the run would be judged as not recovered, unless a longer wait changes what it sees.
    pub fn has_broken_part(&self, log: &NemesisLog) -> bool {
        let is_broken = self.parts.iter().flatten().any(|part| part.standing() == Standing::Broken);
        let is_excused =
            self.served_at_rate.is_some() || self.connection_doubt == Some(ConnectionDoubt::LockedOut);
        is_broken && !is_excused || !calls::forgotten(&self.open_calls, log).is_empty()
    }

    /// Returns the part that says most against a recovery.
    pub(crate) fn worst_part(&self) -> Option<&PartSeen> {
        parts::worst(self.parts.as_deref().unwrap_or_default())
    }

    /// Returns whether the data of the load, and no fault, may be why requests still fail.
    pub(crate) fn is_overfilled(&self, log: &NemesisLog) -> bool {
        let part = self.worst_part();
        let is_full = matches!(self.exhausted, Some(Exhausted::Space | Exhausted::Listing))
            || self.doubt_of_length(log).is_some();
        part.is_some_and(|it| it.is_outgrown && it.standing() != Standing::Broken)
            || is_full && (part.is_some() || !self.are_served())
    }

    fn conclusion(&self, waited: Option<f64>, log: &NemesisLog) -> Recovery {
        let ClientsSeen { clients, unserved, unasked, down, .. } = self;
        let (recovered, reason) = match self.are_served() {
            true if let Some((recovered, reason)) = self.doubt(log) => (recovered, reason),
            true => {
                return Recovery {
                    recovered: Some(true),
                    seconds: self.served_after,
                    reason: self.success(waited),
                };
            }
            false if down.is_excuse() => (None, down.describe()),
            false if let Some(exhausted) = self.exhausted.filter(|_| down.error.is_none()) => {
                (None, exhausted.describe().to_owned())
            }
            false if self.refuses_changes => (Some(false), "reads succeeded, but no change did".to_owned()),
            false if *unserved == 0 => {
                (None, format!("{unasked} of {clients} clients had no operation to try"))
            }
            false if !self.standbys.is_empty() && down.error.is_none() => {
                let reason = format!(
                    "{} declined every request while another node served, as a standby does. If that is intended, \
                     the clients must try the other nodes",
                    list(&self.standbys)
                );
                (None, reason)
            }
            false if self.needs_one => (Some(false), "no client had an ok operation".to_owned()),
            false => {
                let cause = down.error.as_ref().map(|error| format!(". {error}")).unwrap_or_default();
                (Some(false), format!("{unserved} of {clients} clients had no ok operation{cause}"))
            }
        };
        Recovery { recovered, seconds: waited, reason }
    }

    /// Returns what speaks against a recovery, although every client was served.
    fn doubt(&self, log: &NemesisLog) -> Option<(Option<bool>, String)> {
        if let Some(count) = self.served_after_shedding {
            let reason = format!(
                "the system refused requests until after the recovery limit, and then served again. The clients that \
                 the run added may have overloaded it; run it with `--concurrency {count}` to see whether they did"
            );
            return Some((None, reason));
        }
        let part = self.worst_part();
        let is_broken = part.is_some_and(|part| part.standing() == Standing::Broken);
        // The data of a damaged server may be missing for good.
        if is_broken && self.down.damaged.is_empty() {
            let reason = part?.reason();
            if let Some(doubt) = self.doubt_of_length(log) {
                return Some((None, format!("{reason}; {doubt}")));
            }
            if self.connection_doubt == Some(ConnectionDoubt::LockedOut) {
                let doubt =
                    "That began when the run gave each request a new connection, so it may have met a limit";
                return Some((None, format!("{reason}. {doubt}")));
            }
            // The errors of a rate limit never count against a part, so they excuse none.
            if let Some(exhausted) = self.exhausted.filter(|it| *it != Exhausted::RateLimit) {
                return Some((None, format!("{reason}; {}", exhausted.describe())));
            }
            let Some(rate) = self.served_at_rate else { return Some((Some(false), reason)) };
            let doubt = "That is a rate limit, or capacity that a fault has cost; run it with `--faults none` to see which";
            return Some((None, format!("{reason}, but none at --rate {rate}. {doubt}")));
        }
        match calls::reason(&self.open_calls, log) {
            Some(reason) => Some((Some(false), reason)),
            None if self.connection_doubt == Some(ConnectionDoubt::Overloaded) => {
                let reason = "bursts of new connections kept failing, which they did not before the faults, but their \
                              answers were slow too; run it again on a machine that is less busy";
                Some((None, reason.to_owned()))
            }
            None => Some((None, part.filter(|_| self.down.damaged.is_empty())?.reason())),
        }
    }

    /// Also says what the pass cannot rule out: rarer failures, later ones, and those of processes that it missed.
    fn success(&self, waited: Option<f64>) -> String {
        if self.needs_one {
            return "a client was served".to_owned();
        }
        if !self.down.damaged.is_empty() {
            return format!("{}; the clients of the other nodes were served again", self.down.describe());
        }
        let mut text = "every client was served".to_owned();
        // No share of failures is ruled out then.
        match self.connection_doubt {
            Some(ConnectionDoubt::Relapsed) => {
                return text
                    + "; some requests failed, and it was not tested whether their process works again";
            }
            Some(ConnectionDoubt::ServedAt(rate)) => {
                return format!(
                    "{text}; quick new connections failed, so they were tested only at {rate} a second"
                );
            }
            Some(ConnectionDoubt::Limited) => {
                return text + "; the service limits new connections, so only a few were tested";
            }
            Some(ConnectionDoubt::Cramped) => {
                text += "; the service took only small bursts of new connections"
            }
            Some(
                ConnectionDoubt::MayBeLimited | ConnectionDoubt::LockedOut | ConnectionDoubt::Overloaded,
            )
            | None => {}
        }
        match (self.least_percent, waited.filter(|_| self.counted.is_some())) {
            (Some(percent), Some(seconds)) => {
                text += &format!("; failures of {percent} % within {seconds:.1} s would have shown");
            }
            (None, Some(seconds)) => text += &format!("; failures after {seconds:.1} s would not have shown"),
            (_, None) => {}
        }
        if self.has_kept_connections {
            text += "; new connections were not tested";
        } else if self.counted.as_ref().is_some_and(|it| it.connects_anew_since.is_some()) {
            // The kernel or a balancer chooses the process for a connection, and may never choose a broken one.
            text += "; idle processes were not tested";
        }
        text
    }
}

impl Exhausted {
    fn describe(self) -> &'static str {
        match self {
            Exhausted::RateLimit => {
                "a rate limit still refused requests, and the load may have used it up; lower --rate, or raise \
                 --recovery-limit until the limit is renewed"
            }
            Exhausted::Space => {
                "the errors say that the data is too large, and the load may have made it so; lower --rate or \
                 --time-limit"
            }
            Exhausted::Listener => {
                "connections did not open in time, but the servers answered those that got more time; raise \
                 --connect-timeout and --op-timeout, or lower the machine's load"
            }
            Exhausted::Listing => {
                "changes work, so those reads are broken, or the load has made the list too long for a gateway; \
                 if they fail in a run with `--faults none`, no fault has broken them, so lower --rate"
            }
        }
    }
}

impl ServersDown {
    /// Returns whether damaged files explain why the system, or one of its roles, does not work. They do not if a
    /// majority has its files and one of those servers does not start either.
    pub fn is_excuse(&self) -> bool {
        let is_half_of_role = |server: &DamagedServer| {
            let damaged = self.damaged.iter().filter(|other| server.role.contains(&other.node)).count();
            damaged > 0 && 2 * damaged >= server.role.len()
        };
        let is_half = 2 * self.damaged.len() >= self.nodes || self.damaged.iter().any(is_half_of_role);
        !self.damaged.is_empty() && (self.error.is_none() || is_half)
    }

    fn describe(&self) -> String {
        Vec::from_iter(self.damaged.iter().filter_map(DamagedServer::describe)).join("; ")
    }
}

impl DamagedServer {
    /// Says what became of it.
    pub fn describe(&self) -> Option<String> {
        let DamagedServer { node, damage, is_running, .. } = self;
        let damage = damage.as_ref()?;
        Some(match is_running {
            true => format!("{node} runs, but did not become ready after {damage}"),
            false => format!("{node} does not start because {damage}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::recovery_wait::{ClientLayout, Counted};

    #[test]
    fn a_pass_says_what_it_could_not_have_found() {
        let layout = ClientLayout { addresses: Vec::new(), clients: 1, op_timeout: 0 };
        let counted = Counted { until: 0, connects_anew_since: None, exempt: Vec::new(), layout };
        let anew = Counted { connects_anew_since: Some(0), ..counted.clone() };
        let seen = ClientsSeen { counted: Some(anew), least_percent: Some(10), ..ClientsSeen::default() };
        assert_eq!(
            seen.success(Some(1.23)),
            "every client was served; failures of 10 % within 1.2 s would have shown; idle processes were not tested"
        );
        let seen = ClientsSeen { counted: Some(counted), ..seen };
        assert_eq!(
            seen.success(Some(1.23)),
            "every client was served; failures of 10 % within 1.2 s would have shown"
        );
        let seen = ClientsSeen { least_percent: None, has_kept_connections: true, ..seen };
        assert_eq!(
            seen.success(Some(1.23)),
            "every client was served; failures after 1.2 s would not have shown; new connections were not tested"
        );
    }

    #[test]
    fn damaged_files_of_a_minority_do_not_excuse_other_servers() {
        for (damaged, has_error, expected) in
            [(0, true, false), (1, true, false), (1, false, true), (2, true, true)]
        {
            let damaged = vec![DamagedServer::default(); damaged];
            let down = ServersDown { nodes: 3, damaged, error: has_error.then(String::new) };
            assert_eq!(down.is_excuse(), expected, "{down:?}");
        }
    }
}
