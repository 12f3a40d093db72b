//! A Compose project, of which each run starts a private copy.
//!
//! | module | contents |
//! |---|---|
//! | `outline` | the services of the resolved file |
//! | `settings` | their variables, files and secrets |
//! | `hazards` | what would let a copy reach the user's machine or data |
//! | `stand_ins` | private networks and volumes in place of those outside the project |
//! | `real_networks` | joins the real networks on request, without the names of the project |
//! | `private` | rewrites the file for one run |
//! | `files` | copies of writable bind mounts, and the directories of simulated disks |
//! | `disks` | which services can have such a disk |
//! | `start` | runs Compose |

mod disks;
mod files;
mod hazards;
mod outline;
mod private;
mod real_networks;
mod settings;
mod stand_ins;
mod start;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use bollard::Docker;
use results::text::shorten;
use serde_json::Value as Json;
use targets::internal::attached::ServiceOutline;

use super::{AttachError, Options, names};
use crate::backend::docker::engine::{connect, host};
use crate::backend::docker::{DockerError, image};
use crate::backend::kubectl::{list, text};
pub use hazards::Allowance;

const MAX_FILE_BYTES: u64 = 4 << 20;
const MAX_MESSAGE_CHARS: usize = 1500;
/// How long a run waits for others that use the same subnets.
const TURN_LIMIT: Duration = Duration::from_secs(3600);
const TURN_INTERVAL: Duration = Duration::from_millis(100);
/// The two ways in which Compose is installed.
const PROGRAMS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];

/// The files of a project, as Compose has resolved them.
pub struct Project {
    services: Vec<ServiceOutline>,
    files: Vec<PathBuf>,
    program: &'static [&'static str],
    /// It has the values of the environment, and must never be stored.
    resolved: Json,
    replaced: stand_ins::Replaced,
}

fn command(program: &[&str]) -> Command {
    let mut command = Command::new(program[0]);
    command.args(&program[1..]).args(["--ansi", "never"]);
    // A context of the CLI could name another engine than the one that gets the agents.
    command.env("DOCKER_HOST", host()).env_remove("DOCKER_CONTEXT").stdin(Stdio::null());
    command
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
    pub fn read(files: &[PathBuf]) -> Result<Self, AttachError> {
        let refused = |reason: String| Err(AttachError::Refused(reason));
        for file in files {
            match file.metadata() {
                Ok(found) if found.is_file() && found.len() <= MAX_FILE_BYTES => {}
                Ok(_) => {
                    return refused(format!("{}: expected a Compose file of at most 4 MiB", file.display()));
                }
                Err(error) => {
                    return refused(format!("cannot read the Compose file {}: {error}", file.display()));
                }
            }
        }
        let is_compose = |program: &&[&str]| {
            let version = command(program).args(["version", "--short"]).output();
            version.is_ok_and(|it| it.status.success() && !it.stdout.starts_with(b"1."))
        };
        let resolve =
            |program| with_files(command(program), files).args(["config", "--format", "json"]).output();
        let mut program = PROGRAMS[0];
        let mut output = resolve(program);
        if !output.as_ref().is_ok_and(|output| output.status.success()) {
            let Some(installed) = PROGRAMS.into_iter().find(is_compose) else {
                return refused("`docker compose` is missing; install Docker Compose 2 or later".to_owned());
            };
            program = installed;
            output = resolve(program);
        }
        let output = output.map_err(|source| AttachError::local("run Compose", source))?;
        let place = files.first().map_or(Path::new(""), PathBuf::as_path).display();
        if !output.status.success() {
            return refused(format!("Compose rejects {place}: {}", message(&output.stderr)));
        }
        let resolved: Json = serde_json::from_slice(&output.stdout).map_err(|error| {
            AttachError::Failed(format!("Compose did not print JSON for {place}: {error}"))
        })?;
        let services = settings::with_inserted_secrets(outline::services(&resolved), &resolved, files);
        if services.iter().all(|service| service.nodes.is_empty()) {
            return refused(format!(
                "{place} has no service that keeps running; set COMPOSE_PROFILES if it has profiles"
            ));
        }
        names::check(&services)?;
        Ok(Project {
            services,
            files: files.to_vec(),
            program,
            resolved,
            replaced: stand_ins::Replaced::default(),
        })
    }

    /// Returns the services, each with the names of its nodes.
    pub fn services(&self) -> &[ServiceOutline] {
        &self.services
    }

    /// Returns whether two copies would need the same addresses.
    pub fn has_fixed_subnets(&self) -> bool {
        entries(&self.resolved["networks"]).any(|(_, network)| !list(&network["ipam"]["config"]).is_empty())
    }

    /// Fails if one of the services could reach beyond a private copy, and the user has not allowed that.
    ///
    /// # Errors
    /// Names the service, its setting, the safe remedy, and the value of `--allow` with its risk.
    pub fn check_isolation(&self, options: &Options) -> Result<(), AttachError> {
        hazards::check(&self.resolved, &options.services, &options.allowed)?;
        self.check_addresses(options)
    }

    /// Fails if the engine lacks an image that the run may not get, or a network that it must join.
    pub(super) fn check(&self, options: &Options) -> Result<(), AttachError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|source| AttachError::local("start the runtime", source))?;
        let lacking = runtime.block_on(async {
            let docker = connect().await.map_err(|error| AttachError::Refused(error.to_string()))?;
            self.check_real_networks(&docker, options).await?;
            self.without_images(&docker, options).await
        })?;
        for service in lacking {
            let name = &service.name;
            let image = self.image_of(name);
            let (allowance, verb) =
                if service.is_built { (Allowance::Build, "build") } else { (Allowance::Pull, "pull") };
            if !options.allowed.contains(&allowance) {
                return Err(AttachError::Refused(format!(
                    "the engine has no image `{image}` for the service `{name}`; run `docker compose {verb}`. {}",
                    allowance.offer()
                )));
            }
        }
        Ok(())
    }

    async fn without_images(
        &self,
        docker: &Docker,
        options: &Options,
    ) -> Result<Vec<&ServiceOutline>, AttachError> {
        let mut lacking = Vec::new();
        for service in self.services.iter().filter(|service| options.services.contains(&service.name)) {
            match image::require(docker, &self.image_of(&service.name)).await {
                Err(DockerError::NoImage(_)) => lacking.push(service),
                found => found?,
            }
        }
        Ok(lacking)
    }

    /// Returns the image of a service. Compose names one that it builds after the user's project.
    fn image_of(&self, service: &str) -> String {
        let named = self.resolved["services"][service]["image"].as_str();
        named.map_or_else(|| format!("{}-{service}", text(&self.resolved["name"])), str::to_owned)
    }

    /// Waits until no other run has the project's subnets. The turn lasts while the file is open.
    pub(super) fn await_turn(&self) -> Result<Option<File>, AttachError> {
        let Some(path) = self.files.first().filter(|_| self.has_fixed_subnets()) else { return Ok(None) };
        let file = File::open(path).map_err(|source| AttachError::local("open the Compose file", source))?;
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

fn with_files(mut command: Command, files: &[PathBuf]) -> Command {
    for file in files {
        command.arg("--file").arg(file);
    }
    command
}

#[cfg(test)]
mod tests;
