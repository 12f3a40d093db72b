//! Renders the stages of a node's start: the `init` command, then each process in order.

use std::path::{Path, PathBuf};

use async_trait::async_trait;

use super::node::NodeDefinition;
use super::probes::ReadyProbe;
use super::template::Scope;
use super::{FileError, FileTarget};
use crate::types::{Launch, ProcessSpec, Program, READY_WITHIN, Readiness, Stage};

/// The `ready` condition of a process in a target file.
#[derive(Debug)]
struct FileReadiness {
    probe: ReadyProbe,
    base_dir: PathBuf,
}

#[async_trait]
impl Readiness for FileReadiness {
    fn line(&self) -> Option<&str> {
        match &self.probe {
            ReadyProbe::Log(text) => Some(text),
            _ => None,
        }
    }

    async fn probe(&self) -> Result<(), String> {
        self.probe.ask(None, &self.base_dir).await
    }
}

impl FileTarget {
    /// Renders the commands with the node's own view of its address, and the probes with the harness's view.
    pub(super) fn render_stages(
        &self,
        node: &NodeDefinition,
        command_scope: &Scope,
        probe_scope: &Scope,
    ) -> Result<Vec<Stage>, FileError> {
        let path = self.templates.render_all(node.path.as_deref().unwrap_or_default(), command_scope)?;
        let path = path.iter().filter(|dir| !dir.is_empty());
        let path: Vec<String> = path.map(|dir| self.base_dir.join(dir).display().to_string()).collect();
        let shared = NodeDefinition {
            env: node.env.clone(),
            files: node.files.clone(),
            logs: node.logs.clone(),
            ..NodeDefinition::default()
        };
        let init = node.init.as_deref().map(|init| (Launch::INIT, init));
        let stage = |(name, process): (&str, &NodeDefinition)| {
            Ok(Stage {
                launch: Launch {
                    name: name.to_owned(),
                    spec: self.spec(&process.merged_with(&shared), command_scope)?,
                    path: path.clone(),
                    inherit_env: node.inherit_env.unwrap_or(true),
                    non_root: node.non_root.unwrap_or(false),
                },
                within: process.ready_within.unwrap_or(READY_WITHIN),
                ready: process
                    .ready
                    .as_ref()
                    .map(|ready| ready.render(&self.templates, probe_scope))
                    .transpose()?
                    .map(|probe| Box::new(FileReadiness { probe, base_dir: self.base_dir.clone() }) as _),
            })
        };
        init.into_iter().chain(node.in_start_order()).map(stage).collect()
    }
}

/// Folds `init` and the settings of `server` into one command line for this machine. It serves programs
/// that run [`Adapter::process`](crate::adapter::Adapter::process) themselves; the harness runs the stages.
pub(super) fn standalone(server: ProcessSpec, stages: &[Stage], data: &Path) -> ProcessSpec {
    let launch = |name| stages.iter().map(|stage| &stage.launch).find(|launch| launch.name == name);
    let words = |spec: &ProcessSpec| match &spec.program {
        Program::Path(path) | Program::Brought(path) => {
            [vec![path.display().to_string()], spec.args.clone()].concat()
        }
        Program::Own => Vec::new(),
    };
    let quote = |word: &String| format!("'{}'", word.replace('\'', r"'\''"));
    let spec = launch(Launch::SERVER).and_then(|launch| launch.resolved().ok()).unwrap_or(server);
    let mut line = Vec::new();
    if launch(Launch::SERVER).is_some_and(|launch| launch.non_root) {
        line.push("unshare".to_owned());
        line.extend(["user", "group"].map(|id| format!("--map-{id}={}", Launch::NOBODY)));
    }
    if let Some(init) = launch(Launch::INIT) {
        let init = words(&init.spec).iter().map(quote).collect::<Vec<_>>().join(" ");
        let script = format!(r#"test -n "$(ls -A "$0")" || {init}; exec "$@""#);
        line.extend(["sh".to_owned(), "-ec".to_owned(), script, data.display().to_string()]);
    }
    if line.is_empty() {
        return spec;
    }
    line.extend(words(&spec));
    ProcessSpec { program: Program::Path(line.remove(0).into()), args: line, ..spec }
}
