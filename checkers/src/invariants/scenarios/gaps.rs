//! Why a scenario cannot show what it is meant to.

use super::fields::{first_name, is_listed};
use super::ledger::Ledger;
use super::outline::Sending;
use super::step::TrialKind;
use super::trial::{Exchange, Fate};

/// A sentence names this many fields.
const MAX_NAMED: usize = 6;
/// In seconds. A time that is compared more loosely is listed as not compared.
const MAX_TOLERANCE: i64 = 120;

pub(super) fn named(fields: &[&str]) -> String {
    match fields.split_at_checked(MAX_NAMED) {
        Some((first, more @ [_, ..])) => format!("{} and {} more", first.join(", "), more.len()),
        _ => fields.join(", "),
    }
}

impl Ledger {
    /// Returns whether its setup and its looks have worked.
    pub fn works(&self) -> bool {
        self.serial.contains_key(&Vec::new())
    }

    /// Returns whether the action has changed a look, alone or after another action.
    pub fn has_effect(&self, action: &str) -> bool {
        self.effect(action).is_some()
    }

    /// Describes that change.
    pub fn effect(&self, action: &str) -> Option<String> {
        self.all_samples().find_map(|trial| {
            let (last, earlier) = trial.acts.split_last()?;
            if last.sending.action != action || last.fate != Fate::Accepted {
                return None;
            }
            let before: Vec<Sending> = earlier.iter().map(|act| act.sending.clone()).collect();
            let changed = self.last_state(self.samples(&before).last()?).differences(&self.last_state(trial));
            let names = named(&Vec::from_iter(changed.iter().map(String::as_str)));
            let route = &self.scenario.request(action).filter(|_| !names.is_empty())?.route;
            Some(format!("{action}: {route} → {}, changes {names}", last.outcome()))
        })
    }

    pub(super) fn serial_acts(&self, action: &str) -> Vec<&Exchange> {
        let serial = self.trials.values().filter(|trial| trial.kind == TrialKind::Serial);
        serial.flat_map(|trial| &trial.acts).filter(|act| act.sending.action == action).collect()
    }

    /// Returns whether the action has succeeded in a serial trial.
    pub fn can_succeed(&self, action: &str) -> bool {
        self.serial_acts(action).iter().any(|act| act.fate == Fate::Accepted)
    }

    /// Returns the fields of its looks in which equal serial trials differ by more than ids and times.
    pub fn unsteady_fields(&self) -> Vec<&str> {
        self.masks.unsteady.iter().map(String::as_str).filter(|path| self.is_of_look(path)).collect()
    }

    /// Returns the fields of its looks whose values are masked or ignored.
    pub fn masked_fields(&self) -> Vec<&str> {
        let masked =
            self.masks.paths().filter(|path| self.is_of_look(path) && !self.is_compared_as_time(path));
        masked.chain(&self.scenario.ignore).map(String::as_str).collect()
    }

    pub(super) fn is_of_look(&self, path: &str) -> bool {
        self.scenario.is_look(first_name(path))
    }

    fn is_compared_as_time(&self, path: &str) -> bool {
        self.masks.clock(path).is_some_and(|clock| clock.tolerance <= MAX_TOLERANCE)
    }

    /// Asks about an answer that has room for an error beside a status of success.
    pub fn question_on_errors(&self) -> Option<String> {
        let acts = self.all_samples().flat_map(|trial| &trial.acts).filter(|act| act.shows_object());
        let mut open =
            acts.filter(|act| self.scenario.request(&act.sending.action).is_some_and(|it| !it.reads_errors));
        open.find_map(|act| {
            let (field, value) =
                act.answer.body.as_map()?.iter().find(|(key, value)| match key.as_str() {
                    Some("ok" | "success") => *value == true,
                    Some("code" | "errcode" | "errno") => matches!(value.as_int(), Some(0 | 200)),
                    Some("status" | "result") => *value == "ok" || *value == "success",
                    _ => false,
                })?;
            Some(format!(
                "can `{}` report an error with status {}? Then add to it, and to the requests like it: \
                 unknown = 'json.{} != {value}'",
                act.sending.action,
                act.answer.status,
                field.as_str()?
            ))
        })
    }

    /// Returns a clause for each gap, with its remedy.
    pub fn gaps(&self) -> Vec<String> {
        if !self.works() {
            return vec![self.obstacle.clone().unwrap_or_else(|| "it had no trial".to_owned())];
        }
        let mut gaps = Vec::new();
        let rounds = Vec::from_iter(self.all_samples().flat_map(|trial| &trial.rounds));
        // Another action may be what creates the object.
        for look in self.scenario.looks.iter().filter(|_| self.scenario.only.is_empty()) {
            let mut answers = rounds.iter().filter_map(|round| round.looks.get(&look.name));
            if let Some(first) = answers.clone().next().filter(|_| !answers.any(Exchange::shows_object)) {
                gaps.push(format!("the look `{}` never succeeds: {}", look.name, first.complaint()));
            }
        }
        let shown = Vec::from_iter(self.all_samples().flat_map(|trial| trial.last_fields().into_keys()));
        for ending in self.scenario.ordered.iter().filter(|_| self.scenario.only.is_empty()) {
            if !shown.iter().any(|path| is_listed(path, std::slice::from_ref(ending))) {
                gaps.push(format!("no look has the list `{ending}`; correct `ordered`"));
            }
        }
        for path in self.masks.unread_times() {
            if self.is_of_look(path) && is_listed(path, &self.scenario.compare) {
                gaps.push(format!(
                    "`compare` names {path}, whose times have an unknown form; let the look's `value` give a Unix time \
                     or ISO 8601"
                ));
            }
        }
        gaps.extend(self.gaps_of_moved_fields());
        gaps.extend(self.jobs.question.clone());
        let noise = self.noise().unwrap_or_default();
        let mut unsteady = self.unsteady_fields();
        unsteady.extend(noise.iter().map(String::as_str));
        if !unsteady.is_empty() {
            let suspicion =
                if self.defers_work { "the jobs behind a 202 may race, and if they do not, " } else { "" };
            gaps.push(format!(
                "equal serial trials differ in {}; {suspicion}let the looks show only the trial's own objects, or \
                 list these fields in `ignore`",
                named(&unsteady)
            ));
        }
        for name in self.scenario.actions.iter().map(|action| &action.name) {
            if !self.can_succeed(name) {
                let last = self.serial_acts(name).first().map(|act| act.complaint());
                gaps.push(format!(
                    "`{name}` never succeeds: {}",
                    last.as_deref().unwrap_or("it was not sent")
                ));
            } else if unsteady.is_empty() && !self.has_effect(name) {
                gaps.push(format!("`{name}` changes no look; add a look that shows its effect, or name in `ordered` the list that it rearranges"));
            }
        }
        gaps
    }
}
