//! The files that test a Compose project.

use std::path::{Component, Path, PathBuf};

use machines::backend::attached::Project;
use machines::output;
use results::text::visible;
use serde_json::json;
use targets::internal::attached::target_for;

use super::entrance::{self, Entrance};
use super::project;
use crate::commands::cli::Pipeline;
use crate::engine::flags::shell::shell_words;

const TARGET_FILE: &str = "target.toml";
/// The port of a service that declares none.
const USUAL_PORT: u16 = 8080;

/// What the tests of a project talk to.
pub(super) struct Subject {
    /// The values of `--compose`, relative to the new directory.
    paths: Vec<String>,
    /// Where a pipeline runs Compose, and the files that it must name there.
    pipeline_dir: String,
    pipeline_files: Vec<String>,
    clients: Clients,
}

enum Clients {
    /// The project has only servers that a built-in target knows.
    BuiltIn(&'static str),
    Application {
        entrance: Entrance,
        /// The services that are as likely, if the user could not be asked.
        rivals: Vec<Entrance>,
    },
}

impl Clients {
    fn of(project: &Project) -> Self {
        let mut likeliest = entrance::likeliest(project);
        if likeliest.len() > 1
            && let Some(entrance) = entrance::ask(&likeliest)
        {
            likeliest = vec![entrance];
        }
        if likeliest.is_empty() {
            let mut running = project.services().iter().filter(|service| !service.nodes.is_empty());
            return Clients::BuiltIn(running.find_map(target_for).unwrap_or_default());
        }
        Clients::Application { entrance: likeliest.remove(0), rivals: likeliest }
    }
}

impl Subject {
    /// Reads the Compose project. `dir` is the new directory, which need not exist.
    pub(super) fn read(paths: &[PathBuf], dir: &Path) -> Result<Self, String> {
        let project = Project::read(paths).map_err(|error| error.to_string())?;
        if let Some(warning) = project.file_warning() {
            output::err(format!("warning: {}", visible(warning)));
        }
        let absolute =
            |path: &Path| std::path::absolute(path).map_err(|error| format!("{}: {error}", path.display()));
        let from_dir = |paths: &[PathBuf]| -> Result<Vec<String>, String> {
            paths
                .iter()
                .map(|path| Ok(relative(&absolute(path)?, &absolute(dir)?).display().to_string()))
                .collect()
        };
        let (pipeline_dir, pipeline_files) = match paths {
            // A checkout may lack an override file that this directory has.
            [only] if only.is_dir() => (from_dir(paths)?.concat(), Vec::new()),
            _ => (".".to_owned(), from_dir(project.location().files())?),
        };
        Ok(Subject { paths: from_dir(paths)?, pipeline_dir, pipeline_files, clients: Clients::of(&project) })
    }

    /// Returns the arguments of a run in the new directory that name the system.
    fn target(&self) -> String {
        match self.clients {
            Clients::BuiltIn(name) => {
                let flags = self.paths.iter().flat_map(|path| ["--compose".to_owned(), path.clone()]);
                shell_words(&Vec::from_iter([name.to_owned()].into_iter().chain(flags)))
            }
            Clients::Application { .. } => TARGET_FILE.to_owned(),
        }
    }

    /// Returns the path and content of each file. `place` is the new directory's path in its repository.
    pub(super) fn files(&self, name: &str, place: &Path, pipeline: Pipeline) -> Vec<(&'static str, String)> {
        let mut files = vec![
            ("suite.toml", include_str!("compose/suite.toml").to_owned()),
            ("hunt.toml", include_str!("hunt.toml").replace(TARGET_FILE, "@target@")),
            (".gitignore", "/runs\n".to_owned()),
        ];
        if let Clients::Application { entrance: Entrance { service, port }, .. } = &self.clients {
            let text = include_str!("compose/target.toml")
                .replace("@port@", &port.unwrap_or(USUAL_PORT).to_string());
            files.push((TARGET_FILE, text.replace("@service@", &json!(service).to_string())));
        }
        let own_pipeline = match pipeline {
            Pipeline::Github => include_str!("compose/github.yml"),
            Pipeline::Gitlab | Pipeline::None => include_str!("compose/gitlab.yml"),
        };
        for (at, (path, text)) in pipeline.files().iter().enumerate() {
            files.push((path, if at == 0 { own_pipeline } else { text }.to_owned()));
        }
        let in_string = self.target().replace('\\', "\\\\").replace('"', "\\\"");
        let compose = match &self.paths[..] {
            [only] => json!(only),
            several => json!(several),
        };
        for (_, text) in &mut files {
            *text = project::with_places(text, name, place)
                .replace("@target@", &in_string)
                .replace("@project-dir@", &json!(self.pipeline_dir).to_string())
                .replace("@project-files@", &json!(self.pipeline_files.join(":")).to_string())
                .replace("@compose@", &compose.to_string());
        }
        files
    }

    /// Returns the beginning of a target file, up to the requests in its `[client]`.
    pub(super) fn head(&self, name: &str) -> Option<String> {
        let Clients::Application { entrance: Entrance { service, port }, .. } = &self.clients else {
            return None;
        };
        Some(format!(
            "name = \"{name}\"\ncompose = {}\ndata = \"empty\"\n\n[client]\nservice = {}\nprotocol = \"http\"\n\
             address = \"{{{{ node.client_ip }}}}:{}\"\n",
            json!(self.paths),
            json!(service),
            port.unwrap_or(USUAL_PORT)
        ))
    }

    pub(super) fn steps(&self, dir: &str) -> String {
        let target = self.target();
        let first = match &self.clients {
            Clients::BuiltIn(name) => {
                format!("The built-in target `{name}` has the clients; no target file is needed.")
            }
            Clients::Application { entrance, rivals } if !rivals.is_empty() => {
                let rivals = Vec::from_iter(rivals.iter().map(Entrance::to_string)).join(" or ");
                format!(
                    "Which service takes the requests that you want to test?\n     {TARGET_FILE} has {entrance}, but it \
                     may be {rivals}.\n     Set the service and the port there, and write two requests."
                )
            }
            Clients::Application { entrance: Entrance { service, port: Some(_) }, .. } => {
                format!("In {TARGET_FILE}, write two requests for `{service}`.")
            }
            Clients::Application { entrance: Entrance { service, port: None }, .. } => {
                format!("In {TARGET_FILE}, write the port of `{service}` and two requests for it.")
            }
        };
        format!(
            "Created {dir} (see docs/systems/containers.md):

  1. {first}
  2. Build or pull the images, and run:

       cd {}
       stormglass try {target}
       stormglass hunt {target} --budget 5m

  3. In suite.toml, list the guarantees to check.",
            shlex::try_quote(dir).unwrap_or_default(),
        )
    }
}

/// Returns the path from the directory `base` to `path`. Both are absolute.
fn relative(path: &Path, base: &Path) -> PathBuf {
    let path = crate::engine::inputs::references::normal(path);
    let base = crate::engine::inputs::references::normal(base);
    let shared = path.components().zip(base.components()).take_while(|(one, other)| one == other).count();
    let up = base.components().skip(shared).map(|_| Component::ParentDir);
    let steps: PathBuf = up.chain(path.components().skip(shared)).collect();
    if steps.as_os_str().is_empty() { PathBuf::from(".") } else { steps }
}
