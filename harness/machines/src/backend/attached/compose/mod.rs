//! A Compose project, of which each run starts a private copy.
//!
//! | module | contents |
//! |---|---|
//! | `location` | its files, and how Compose resolves them |
//! | `outline` | the services of the resolved file |
//! | `settings` | their variables, files and secrets |
//! | `left_out` | the services and mounts of `--without` |
//! | `hazards` | what would let a copy reach the user's machine or data |
//! | `stand_ins` | private networks and volumes in place of those outside the project |
//! | `real_networks` | joins the real networks on request, without the names of the project |
//! | `dead_ends` | networks whose default route leads nowhere |
//! | `private` | rewrites the file for one run |
//! | `differences` | says what these have changed |
//! | `repairs` | what Compose writes but cannot read |
//! | `binds` | where bind mounts lead |
//! | `files` | copies of writable bind mounts, and the directories of simulated disks |
//! | `data` | which of those files are the user's data |
//! | `stored_settings` | the settings that a copy would lose with that data |
//! | `disks` | which services can have such a disk |
//! | `images` | the images that the engine lacks |
//! | `job_ports` | where workers report their jobs |
//! | `start` | runs Compose |
//! | `record` | the commit, the mounts and the logs of steps, for the stored run |
//! | `second_instance` | the override file and the copies of the steps that repeat a finding without Stormglass |

mod binds;
mod data;
mod dead_ends;
mod differences;
mod disks;
mod files;
mod hazards;
mod images;
mod job_ports;
mod left_out;
mod location;
mod outline;
mod private;
mod real_networks;
mod record;
mod repairs;
mod second_instance;
mod settings;
mod stand_ins;
mod start;
mod stored_settings;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use model::text::shorten;
use serde_json::Value as Json;
use targets::internal::attached::ServiceOutline;

use super::{AttachError, Options, names};
use crate::backend::docker::engine::connect;
use crate::backend::kubectl::{list, text};
pub use data::Data;
use data::Sieve;
pub use hazards::Allowance;
use images::MissingImage;
pub(super) use job_ports::JobPort;
pub use left_out::LeftOut;
pub use location::Location;
use location::Program;
pub use second_instance::{Inseparable, Membership, SecondInstance};

/// The sections whose entries Compose gives to services as files.
const PROVIDED_KINDS: [&str; 2] = ["secrets", "configs"];
const MAX_MESSAGE_CHARS: usize = 1500;
/// How long a run waits for others that use the same subnets.
const TURN_LIMIT: Duration = Duration::from_secs(3600);
const TURN_INTERVAL: Duration = Duration::from_millis(100);

/// The files of a project, as Compose has resolved them.
#[derive(Clone, Default)]
pub struct Project {
    services: Vec<ServiceOutline>,
    location: Location,
    /// Says that `docker compose up` reads more files.
    file_warning: Option<String>,
    program: Program,
    /// It has the values of the environment, and must never be stored.
    resolved: Json,
    /// The values of the secrets and configs that come from a variable. The resolved file has only its name.
    variables: BTreeMap<String, String>,
    replaced: stand_ins::Replaced,
    left_out: Vec<LeftOut>,
    data: Data,
    /// The places with data in each bind mount that was searched. A hunt plans thousands of runs.
    stored_data: Arc<Mutex<BTreeMap<PathBuf, BTreeSet<PathBuf>>>>,
}

/// How the user wants a copy to differ from its project.
pub struct CopySettings<'a> {
    /// The values of `--allow`.
    pub allowed: &'a BTreeSet<Allowance>,
    /// The values of `--without`.
    pub left_out: &'a [LeftOut],
    /// What becomes of the data in bind mounts.
    pub data: Data,
}

/// Returns the end of what Compose has printed, without its warnings and its progress.
fn message(output: &[u8]) -> String {
    let output = String::from_utf8_lossy(output);
    let lines = output.lines().filter(|line| !line.contains("level=warning") && !line.trim().is_empty());
    let lines = Vec::from_iter(lines.filter(|line| !line.starts_with(' ')));
    shorten(&lines[lines.len().saturating_sub(5)..].join("\n"), MAX_MESSAGE_CHARS)
}

/// Iterates over the entries of an object, or over nothing.
fn entries(value: &Json) -> impl Iterator<Item = (&String, &Json)> {
    value.as_object().into_iter().flatten()
}

impl Project {
    /// Lets Compose resolve the files. It needs no engine for that.
    ///
    /// # Errors
    /// Fails if Compose is missing or rejects a file.
    pub fn read(paths: &[PathBuf]) -> Result<Self, AttachError> {
        let location = Location::find(paths)?;
        let (program, mut resolved) = location.resolve()?;
        left_out::forget_absent_services(&mut resolved);
        let provided = PROVIDED_KINDS.into_iter().flat_map(|kind| entries(&resolved[kind]));
        let names = Vec::from_iter(provided.filter_map(|(_, entry)| entry["environment"].as_str()));
        let variables = location.variables(&names);
        let file_warning = location.warning();
        let mut project =
            Project { location, file_warning, program, resolved, variables, ..Project::default() };
        project.services = project.outline();
        if project.services.iter().all(|service| service.nodes.is_empty()) {
            return Err(AttachError::Refused(format!(
                "{} has no service that keeps running; set COMPOSE_PROFILES if it has profiles",
                project.location.main_file().display()
            )));
        }
        Ok(project)
    }

    fn outline(&self) -> Vec<ServiceOutline> {
        // A login can be in a secret that comes from a variable.
        let mut readable = self.resolved.clone();
        for kind in PROVIDED_KINDS {
            for (name, entry) in entries(&self.resolved[kind]) {
                if let Some(value) = self.variables.get(text(&entry["environment"])) {
                    readable[kind][name]["content"] = Json::from(value.replace('$', "$$"));
                }
            }
        }
        settings::with_inserted_secrets(
            outline::services(&readable),
            &readable,
            self.location.files(),
            &self.location.settings_dirs(),
        )
    }

    /// Returns the project as a copy has it.
    ///
    /// # Errors
    /// Fails if a part cannot be left out, or too many nodes remain.
    pub fn for_copy(&self, settings: &CopySettings<'_>) -> Result<Project, AttachError> {
        let mut resolved = self.resolved.clone();
        left_out::remove(&mut resolved, settings.left_out)?;
        let replaced = stand_ins::replace(&mut resolved, settings.allowed);
        let left_out = settings.left_out.to_vec();
        let mut copy = Project { resolved, replaced, left_out, data: settings.data, ..self.clone() };
        copy.services = copy.outline();
        names::check(&copy.services)?;
        Ok(copy)
    }

    fn sieve(&self) -> Sieve {
        match self.data {
            Data::Empty => Sieve::of(&self.resolved),
            Data::Copied => Sieve::default(),
        }
    }

    /// Returns the files.
    pub fn location(&self) -> &Location {
        &self.location
    }

    /// Returns the name that Compose gives the project.
    pub fn name(&self) -> &str {
        text(&self.resolved["name"])
    }

    /// Returns the ports of a service that have a fixed port on the host.
    pub fn published_ports(&self, service: &str) -> Vec<u16> {
        let ports = list(&self.resolved["services"][service]["ports"]).iter();
        let fixed = ports.filter(|port| !port["published"].is_null() && port["protocol"] != "udp");
        fixed.filter_map(|port| u16::try_from(port["target"].as_u64()?).ok()).collect()
    }

    /// Says that `docker compose up` reads more files than these.
    pub fn file_warning(&self) -> Option<&str> {
        self.file_warning.as_deref()
    }

    /// Returns the services, each with the names of its nodes.
    pub fn services(&self) -> &[ServiceOutline] {
        &self.services
    }

    /// Returns whether two copies would need the same addresses.
    pub fn has_fixed_subnets(&self) -> bool {
        entries(&self.resolved["networks"]).any(|(_, network)| !list(&network["ipam"]["config"]).is_empty())
    }

    /// Fails if one of the services could reach beyond a private copy, and the user has not allowed that. Also
    /// fails if the copy of a database would lack its settings.
    ///
    /// # Errors
    /// Names the service, its setting, the safe remedy, and the value of `--allow` with its risk.
    pub fn check_isolation(&self, options: &Options) -> Result<(), AttachError> {
        hazards::check(&self.resolved, &options.services, &options.allowed)?;
        self.check_stored_settings(options)?;
        self.check_addresses(options)
    }

    /// Fails if the engine lacks an image that the run may not get, or a network that it must join.
    pub(super) fn check(&self, options: &Options) -> Result<(), AttachError> {
        self.ask_engine(options)?.first().map_or(Ok(()), |missing| Err(self.image_refusal(missing)))
    }

    /// The same, but it returns those images.
    pub(super) fn check_without_images(&self, options: &Options) -> Result<BTreeSet<String>, AttachError> {
        Ok(self.ask_engine(options)?.into_iter().map(|missing| missing.image).collect())
    }

    fn ask_engine(&self, options: &Options) -> Result<Vec<MissingImage>, AttachError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|source| AttachError::local("start the runtime", source))?;
        runtime.block_on(async {
            let docker = connect().await.map_err(|error| AttachError::Refused(error.to_string()))?;
            self.check_real_networks(&docker, options).await?;
            self.unavailable_images(&docker, options).await
        })
    }

    /// Waits until no other run has the project's subnets. The turn lasts while the file is open.
    pub(super) fn await_turn(&self) -> Result<Option<File>, AttachError> {
        if !self.has_fixed_subnets() {
            return Ok(None);
        }
        let file = File::open(self.location.main_file())
            .map_err(|source| AttachError::local("open the Compose file", source))?;
        let deadline = Instant::now() + TURN_LIMIT;
        let mut has_said = false;
        while matches!(file.try_lock(), Err(std::fs::TryLockError::WouldBlock)) && Instant::now() < deadline {
            if !std::mem::replace(&mut has_said, true) {
                crate::output::err("waiting for another run, because the project has fixed subnets");
            }
            std::thread::sleep(TURN_INTERVAL);
        }
        Ok(Some(file))
    }
}

#[cfg(test)]
mod tests;
