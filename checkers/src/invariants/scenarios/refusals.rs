//! Learns which answers such as 401, 429 or 503 are the service's own refusals, because they recur serially.

use std::collections::{BTreeMap, BTreeSet};

use super::outline::Sending;
use super::trial::{Exchange, Fate, TOO_MANY_REQUESTS, Trial};

const UNAUTHORIZED: u16 = 401;

/// A status with the plain words of its body. A quota and a rate limit can share a status.
type Wording = (u16, String);

#[derive(Debug, Default)]
pub(super) struct Refusals {
    /// What the last action of each serial order has got, with `None` for a conclusive answer. It can get another after
    /// a wait for a job, so each order comes with whether it has waited.
    seen: BTreeMap<(Vec<Sending>, bool), BTreeSet<Option<Wording>>>,
    /// Those that also come on new objects, so that the run's own load has caused them.
    of_load: BTreeSet<Wording>,
    own: BTreeSet<Wording>,
}

fn wording(exchange: &Exchange) -> Option<Wording> {
    let text = exchange.answer.body.as_str().filter(|_| exchange.answer.is_inconclusive)?;
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '-');
    Some((exchange.answer.status, words.filter(|word| word.chars().all(char::is_alphabetic)).collect()))
}

impl Refusals {
    /// Takes the answer to a setup or a look. Returns whether earlier fates change.
    pub(super) fn note_other(&mut self, exchange: &Exchange) -> bool {
        let Some(wording) = wording(exchange).filter(|it| it.0 == TOO_MANY_REQUESTS) else { return false };
        self.of_load.insert(wording) && self.conclude()
    }

    /// The same for a serial trial without a fault.
    pub(super) fn note_serial(&mut self, trial: &Trial) -> bool {
        let mut order = Vec::new();
        for act in trial.acts.iter().take_while(|act| act.is_answered() || act.answer.is_inconclusive) {
            order.push(act.sending.clone());
            let has_waited = trial.waits_for_job && order.len() > 1;
            let answers = self.seen.entry((order.clone(), has_waited)).or_default();
            answers.insert(wording(act));
            if order.len() == 1 && answers.contains(&None) {
                self.of_load.extend(answers.iter().flatten().cloned());
            }
            if act.fate != Fate::Accepted {
                break;
            }
        }
        self.conclude()
    }

    fn conclude(&mut self) -> bool {
        let steady = self.seen.values().filter(|answers| !answers.contains(&None)).flatten().flatten();
        let own = BTreeSet::from_iter(steady.filter(|it| !self.of_load.contains(it)).cloned());
        std::mem::replace(&mut self.own, own) != self.own
    }

    pub(super) fn is_of_load(&self, exchange: &Exchange) -> bool {
        exchange.answer.status == TOO_MANY_REQUESTS
            && wording(exchange).is_some_and(|it| self.of_load.contains(&it))
    }

    /// Gives an action the fate that the serial trials suggest so far.
    pub(super) fn label(&self, act: &mut Exchange) {
        let Some(wording) = wording(act) else { return };
        let has_no_effect = matches!(wording.0, UNAUTHORIZED | TOO_MANY_REQUESTS);
        act.fate = match (self.own.contains(&wording), has_no_effect) {
            (true, true) => Fate::Refused,
            (true, false) => Fate::Failed,
            (false, true) => Fate::Unsent,
            (false, false) => Fate::Unanswered,
        };
    }
}
