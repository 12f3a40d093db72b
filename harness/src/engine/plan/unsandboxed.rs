//! Refuses a run that cannot do without a sandbox, or may not.

use machines::sandbox;

use super::Plan;
use crate::engine::backend::Backend;
use crate::engine::backend::sandbox_policy::{NOTICE, Policy, VARIABLE};
use crate::engine::lookup::PlanError;

impl Plan {
    /// `lacking` says which fault of the schedule needs a sandbox.
    pub(super) fn suit_sandbox(mut self, lacking: Option<String>) -> Result<Self, PlanError> {
        let policy = Policy::read()
            .map_err(|value| PlanError::unknown("value of STORMGLASS_SANDBOX", &value, &Policy::NAMES))?;
        let Backend::Loopback(options) = &self.backend else { return Ok(self) };
        let obstacle = if options.local.mtu.is_some() || options.local.capture.is_some() {
            Some("--pcap and --mtu need packets, which relays do not see".to_owned())
        } else {
            options.needs.obstacle.clone()
        };
        let has_programs = options.needs.consent || self.client.is_some();
        let without_consent = (has_programs && policy == Policy::Usual).then(|| {
            format!("your programs could reach the real network and its servers; set {VARIABLE}=optional to accept that")
        });
        if let Some(reason) = obstacle.or(lacking).or(without_consent) {
            let remedy = if policy == Policy::Off { format!("unset {VARIABLE}") } else { sandbox::remedy() };
            self.refusal = Some(format!(
                "there is no sandbox, and {reason}.\n`--backend docker`, `ssh` or `simulated`, --compose and --endpoint need \
                 none.\nTo get one: {remedy}"
            ));
        }
        self.reading = Some(NOTICE.to_owned());
        Ok(self)
    }
}
