//! What a user sees who names a Compose file as the target: its services, and the commands that test them.

use std::fmt::Write;
use std::path::Path;

use machines::backend::attached::Project;
use targets::internal::attached::{ServiceOutline, SuggestedRun, suggested_runs};

use super::flags::shell::quote;

pub(crate) fn is_compose_file(name: &str) -> bool {
    name.ends_with(".yaml") || name.ends_with(".yml")
}

/// Returns the message for a Compose file in the place of a target.
pub(super) fn explain(file: &str) -> String {
    match Project::read(&[Path::new(file).to_owned()]) {
        Ok(project) => overview(file, project.services()),
        Err(error) => error.to_string(),
    }
}

fn overview(file: &str, services: &[ServiceOutline]) -> String {
    let mut text = format!("{file} does not say which clients to use. Its services are:\n\n");
    let width = services.iter().map(|service| service.name.len()).max().unwrap_or_default();
    for service in services {
        let count = match service.nodes.len() {
            0 => "runs once".to_owned(),
            1 => "1 container".to_owned(),
            count => format!("{count} containers"),
        };
        let image = if service.is_built { "built from source" } else { &service.image };
        let _ = writeln!(text, "  {:width$}  {count:13}  {image}", service.name);
    }
    let file = quote(file);
    let runs = suggested_runs(services);
    if !runs.is_empty() {
        text.push_str("\nTest a server with a built-in client:\n\n");
    }
    for SuggestedRun { target, services } in runs {
        let flags = String::from_iter(services.iter().map(|name| format!(" --service {}", quote(name))));
        let _ = writeln!(text, "  stormglass run {target} --compose {file}{flags}");
    }
    text + &format!(
        "\nOr write a target file for your application:\n\n  stormglass new NAME --compose {file}"
    )
}
