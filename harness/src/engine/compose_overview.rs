//! What a user sees who names a Compose file as the target: its services, and the commands that test them.

use std::fmt::Write;
use std::path::Path;

use machines::backend::attached::{Location, Project};
use targets::internal::attached::{ServiceOutline, SuggestedRun, suggested_runs};

use super::flags::shell::quote;

/// Returns whether a word names a Compose file, or the directory of a project.
pub(crate) fn is_compose_file(name: &str) -> bool {
    // A directory can have the name of a built-in target.
    let is_path = name.contains('/') || name == "." || name == "..";
    let is_project = || Path::new(name).is_dir() && Location::find(&[name.into()]).is_ok();
    name.ends_with(".yaml") || name.ends_with(".yml") || is_path && is_project()
}

/// Returns the message for a Compose file in the place of a target.
pub(super) fn explain(file: &str) -> String {
    // The commands should test what the user deploys, and that includes an override file.
    let incomplete = Location::find(&[file.into()]).ok().filter(|named| !named.unread_files().is_empty());
    let path = incomplete.map_or_else(|| file.to_owned(), |named| named.main_dir().display().to_string());
    match Project::read(&[path.clone().into()]) {
        Ok(project) => {
            overview(&project.location().files()[0].display().to_string(), &path, project.services())
        }
        Err(error) => error.to_string(),
    }
}

/// `file` is the value of `--compose` in the commands.
fn overview(name: &str, file: &str, services: &[ServiceOutline]) -> String {
    let mut text = format!("{name} does not say which clients to use. Its services are:\n\n");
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
    for SuggestedRun { target, services, .. } in &runs {
        let flags = String::from_iter(services.iter().map(|name| format!(" --service {}", quote(name))));
        let _ = writeln!(text, "  stormglass run {target} --compose {file}{flags}");
    }
    if runs.iter().any(|run| !run.proxies.is_empty()) {
        text.push_str("\nThat connects to the servers directly. To go through a proxy:\n\n");
    }
    for SuggestedRun { target, proxies, .. } in &runs {
        for proxy in proxies {
            let _ = writeln!(text, "  stormglass run {target} --compose {file} --service {}", quote(proxy));
        }
    }
    text + &format!(
        "\nOr write a target file for your application:\n\n  stormglass new tests --compose {file}"
    )
}
