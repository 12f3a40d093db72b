//! Lists the images, commands, volumes and settings of a run's containers, for the report and for an issue.

use serde::Serialize;

use crate::account::overview::Overview;
use crate::outputs::summary::markdown::{fenced, markdown};
use crate::record::deployment::{Container, Deployment, Volume};
use crate::text::visible_lines;
use crate::text::words::{clean, list};

const MAX_CHARS: usize = 1000;
/// A script can be a whole program.
const MAX_COMMAND_CHARS: usize = 4000;

/// The containers that are alike, such as the replicas of a service. `results/report/sections/deployment.js` shows it.
#[derive(Serialize)]
pub(crate) struct Row {
    nodes: Vec<String>,
    #[serde(flatten)]
    facts: Facts,
}

#[derive(PartialEq, Serialize)]
struct Facts {
    image: String,
    digest: String,
    server: Option<String>,
    command: String,
    volumes: Vec<String>,
    settings: Vec<String>,
}

/// Everything that is shown.
#[derive(Serialize)]
pub(crate) struct Listing<'a> {
    versions: &'a [String],
    commit: Option<&'a str>,
    rows: Vec<Row>,
}

impl Overview {
    pub(crate) fn deployment_listing(&self) -> Option<Listing<'_>> {
        let Deployment { versions, commit, containers } = self.deployment.as_ref()?;
        let mut rows: Vec<Row> = Vec::new();
        for container in containers {
            let facts = self.facts_of(container);
            match rows.iter_mut().find(|row| row.facts == facts) {
                Some(row) => row.nodes.push(container.node.clone()),
                None => rows.push(Row { nodes: vec![container.node.clone()], facts }),
            }
        }
        Some(Listing { versions, commit: commit.as_deref(), rows })
    }

    fn facts_of(&self, container: &Container) -> Facts {
        let asked =
            self.servers.iter().find(|server| server.node == container.node && !server.states.is_empty());
        let told_clients = asked.and_then(|server| server.versions().into_iter().next());
        let told_inside = container.server.as_ref().and_then(|server| server.version.clone());
        Facts {
            image: container.image.clone(),
            digest: container.digest.clone(),
            server: told_clients.map(|(_, version)| version).or(told_inside),
            command: Vec::from_iter(container.command.iter().map(|word| quoted(word))).join(" "),
            volumes: container.volumes.iter().map(Volume::described).collect(),
            settings: container.settings(|_| true),
        }
    }

    /// Describes the containers or pods of the run, without a heading.
    #[doc(hidden)]
    pub fn deployment_markdown(&self) -> Option<String> {
        let Listing { versions, commit, rows } = self.deployment_listing()?;
        let mut opening = Vec::new();
        opening.extend((!versions.is_empty()).then(|| format!("It ran with {}.", list(versions))));
        opening.extend(commit.map(|commit| format!("The project's checkout was at commit {commit}.")));
        let mut blocks = vec![markdown(&opening.join(" "), MAX_CHARS)];
        for Row { nodes, facts } in rows {
            let image = format!("{} ({})", facts.image, facts.digest);
            let volumes = if facts.volumes.is_empty() { "none".to_owned() } else { facts.volumes.join(", ") };
            let settings = Some(facts.settings.join(", ")).filter(|text| !text.is_empty());
            let lines = [
                ("Image", Some(image)),
                ("Server", facts.server),
                ("Volumes", Some(volumes)),
                ("Settings", settings),
            ];
            let item = |(label, text): (&str, Option<String>)| {
                Some(format!("- {label}: {}", markdown(&text?, MAX_CHARS)))
            };
            blocks.push(format!("**{}**", markdown(&clean(&list(&nodes), MAX_CHARS), MAX_CHARS)));
            blocks.push(Vec::from_iter(lines.into_iter().filter_map(item)).join("\n"));
            if !facts.command.is_empty() {
                let command = String::from_iter(facts.command.chars().take(MAX_COMMAND_CHARS));
                blocks.push(fenced("text", &visible_lines(&command)).trim_end().to_owned());
            }
        }
        blocks.retain(|block| !block.is_empty());
        Some(blocks.join("\n\n"))
    }
}

/// Shows where a word ends. The command is for reading, and has stars in place of secrets.
fn quoted(word: &str) -> String {
    if word.is_empty() || word.contains(char::is_whitespace) { format!("'{word}'") } else { word.to_owned() }
}
