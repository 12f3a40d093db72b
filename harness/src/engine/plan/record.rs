//! Describes a plan for `plan.json`.

use std::time::Duration;

use machines::host_info;
use results::internal::{ChangedSetting, LogRules, StoredPlan, StoredRole};
use serde_json::Value as Json;
use targets::adapter::secrets::Referred;

use super::{Plan, initial};
use crate::engine::secrets::mask_secret;

/// The version of `plan.json` that this program writes.
pub const FORMAT: u32 = 1;

impl Plan {
    /// Returns the settings, versions, Git state and kernel details.
    pub(crate) fn record(&self, network: &str, sandbox: &Json) -> StoredPlan {
        StoredPlan {
            git: host_info::git(),
            kernel: host_info::kernel(),
            network: network.to_owned(),
            sandbox: sandbox.clone(),
            ..self.settings_record()
        }
    }

    /// Returns the part that does not depend on the machine.
    pub(crate) fn settings_record(&self) -> StoredPlan {
        let ms = |time: Duration| Some(time.as_millis() as u64);
        let secrets = self.secrets();
        let masked = |(name, value): &(String, String)| {
            let referred = self.referred.iter().find(|referred| referred.option == *name);
            referred.map_or_else(
                || secrets.mask_option(&mask_secret(Some(self.target.as_ref()), &format!("{name}={value}"))),
                Referred::to_string,
            )
        };
        let mut record = StoredPlan {
            format: FORMAT,
            target: self.target.name().to_owned(),
            workload: self.workload.name().to_owned(),
            backend: self.backend.kind().name().to_owned(),
            nodes: self.nodes.clone(),
            endpoints: self.endpoints.clone(),
            concurrency: Some(self.concurrency),
            rate: Some(self.rate),
            seed: Some(self.seed),
            bugs: self.options.bugs.clone(),
            options: self.options.options.iter().map(masked).collect(),
            workload_options: self
                .settings
                .iter()
                .map(|setting| secrets.mask_field(&mask_secret(None, setting)))
                .collect(),
            faults: self.class_names().into_iter().map(str::to_owned).collect(),
            fault_kinds: self.fault_kinds.clone(),
            faults_typed: self.faults_arg.clone(),
            impossible: self.impossible.clone(),
            time_limit_ms: ms(self.time_limit),
            fault_interval_ms: ms(self.fault_timing.recorded_interval()),
            op_timeout_ms: ms(self.op_timeout),
            connect_timeout_ms: ms(self.connect_timeout),
            recovery_limit_ms: ms(self.recovery_limit),
            check_limit_ms: ms(self.check_limit),
            rerun: self.rerun.clone(),
            versions: [("stormglass".to_owned(), env!("CARGO_PKG_VERSION").to_owned())].into(),
            initial: initial::record(&self.initial),
            diskless: !self.target.about().uses_disk,
            fail_on_timeout: self.fail_on_timeout,
            limits: self.limits.clone(),
            claims_optional_roles: self.claims_optional_roles,
            may_read_pages: self.workload.name() == "set"
                && !self.backend.kind().has_virtual_time()
                && (self.has_client_program() || self.has_http_client()),
            built_in_clients: !self.limits.is_empty() && !self.has_client_program(),
            log_rules: Some(self.log_rules.clone()).filter(|rules| *rules != LogRules::default()),
            ..StoredPlan::default()
        };
        if let Some(installation) = self.target.capabilities().installation {
            if !self.backend.kind().has_virtual_time() {
                let changed = installation.changed_settings(&self.options).into_iter();
                record.changed_settings = changed
                    .map(|it| ChangedSetting {
                        name: it.name,
                        value: secrets.mask(&it.value),
                        default: it.default,
                    })
                    .collect();
            }
            // A program from `--client` chooses the level itself.
            if self.client.is_none() || self.target.about().has_client_program {
                record.client_isolation = installation.client_isolation(&self.options);
            }
        }
        let stored = |role: &targets::internal::Role| StoredRole {
            name: role.name.clone(),
            nodes: role.nodes.clone(),
            is_own: role.is_own,
        };
        record.roles = self.target.roles().iter().map(stored).collect();
        if let Some(custom) = &self.custom {
            custom.record(&mut record);
        }
        record.workload_definition.iter_mut().for_each(|definition| secrets.mask_fields(definition));
        record
    }
}
