//! Collects the secrets of a plan, and keeps them out of its command.

use std::io;
use std::path::Path;
use std::sync::Arc;

use targets::endpoints::redact;
use targets::internal::unsandboxed;

use super::Plan;
use crate::engine::flags::shell::{quote, shell_words};
use crate::engine::flags::{RunArgs, rerun};
use crate::engine::inputs;
use crate::engine::secrets::caretaker::Caretaker;
use crate::engine::secrets::deployed::{self, KnownSecrets};
use crate::engine::secrets::{Secrets, given, mask_secret, mask_text};

impl Plan {
    /// Returns the secrets in the arguments, and those that the environment gives to servers or `templates`.
    fn secrets_with(&self, templates: &[String]) -> Vec<String> {
        let mut all = given::in_environment(templates);
        all.extend(self.target.given_servers().iter().filter_map(|server| server.password()));
        all.extend(unsandboxed::password().map(str::to_owned));
        all.extend(given::in_options(self.target.as_ref(), &self.options));
        let client = self.client.iter().map(|words| words.join(" "));
        all.extend(self.settings.iter().cloned().chain(client).flat_map(|text| given::in_text(&text)));
        let deployed = deployed::of(self.target.as_ref());
        all.retain(|secret| !deployed.ordinary.contains(secret));
        all.extend(deployed.distinct.iter().cloned());
        all
    }

    /// Returns every secret that the user has given to the run.
    pub(crate) fn all_secrets(&self) -> Vec<String> {
        // No template reaches a simulated server.
        if self.backend.kind().has_virtual_time() {
            return self.secrets_with(&[]);
        }
        self.secrets_with(&inputs::templates(&self.inputs))
    }

    fn set_of(&self, values: &[String]) -> Secrets {
        // Another word of a client's command can be a secret.
        let files = self.inputs.iter().filter(|word| Path::new(word).is_file());
        let names =
            self.nodes.iter().chain(files).chain(&self.log_rules.errors).chain(&self.log_rules.ignore);
        let public: Vec<&str> =
            names.map(String::as_str).chain([self.target.name(), self.workload.name()]).collect();
        Secrets::among(values, &public)
    }

    /// Returns the run's set of secrets, which grows as its servers start.
    pub(crate) fn known_secrets(&self) -> KnownSecrets {
        KnownSecrets::new(Arc::clone(&self.target), self.set_of(&self.all_secrets()))
    }

    /// Returns that set as it is now.
    pub(crate) fn secrets(&self) -> Secrets {
        self.known_secrets().all()
    }

    /// Starts the caretaker if the run has or expects secrets. Call this before the backend is prepared.
    pub(crate) fn take_precautions(&mut self) -> io::Result<()> {
        if self.backend.kind().has_virtual_time() {
            return Ok(());
        }
        let capabilities = self.target.capabilities();
        let may_learn = capabilities.attachment.is_some()
            || capabilities.formation.is_some() && self.target.options().iter().any(|option| option.secret);
        let has_secrets = may_learn || !self.secrets().is_empty() || inputs::have_private_key(&self.inputs);
        self.precautions.has_secret_files =
            has_secrets && self.backend.kind().capabilities().has_local_processes();
        self.precautions.caretaker = has_secrets.then(Caretaker::start).transpose()?.map(Arc::new);
        Ok(())
    }

    /// Returns the shell command that repeats the run, with its seed and without secrets.
    pub(super) fn rerun_command(&self, program: &str, args: &RunArgs) -> String {
        let secrets = self.set_of(&self.secrets_with(&[]));
        let target = Some(self.target.as_ref());
        let opt = args.opt.iter().map(|option| secrets.mask_option(&mask_secret(target, option))).collect();
        let client = args.client.as_deref().map(|command| secrets.mask_field(&mask_text(command)));
        let endpoint = args.endpoint.iter().map(|endpoint| redact(endpoint)).collect();
        let args = RunArgs { seed: Some(self.seed), opt, client, endpoint, ..args.clone() };
        format!("{} run {}", quote(program), shell_words(&rerun::arguments(&args)))
    }
}
