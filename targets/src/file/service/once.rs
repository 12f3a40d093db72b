//! Runs the command of a role with `once = true`, such as a migration, on the machine of the clients.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use super::Part;
use crate::file::{FileTarget, command};
use crate::types::{Launch, ProcessSpec, Program, TargetOptions};

const DEFAULT_WITHIN: Duration = Duration::from_secs(120);

fn render(target: &FileTarget, options: &TargetOptions) -> Result<ProcessSpec, String> {
    let scope = target.placeholder_scope(options).map_err(|error| error.to_string())?;
    let stages =
        target.render_stages(&target.definition.node, &scope, &scope).map_err(|error| error.to_string())?;
    let stage = stages.iter().find(|stage| stage.launch.name == Launch::SERVER);
    stage.ok_or("it has no command")?.launch.resolved()
}

pub(super) async fn run(
    part: &Part,
    target: &FileTarget,
    options: &TargetOptions,
    log: Option<&Path>,
) -> Result<(), String> {
    let subject = format!("the step `{}` ({})", part.role.name, part.role.place);
    let failed = |reason: String| format!("{subject}: {reason}");
    let ProcessSpec { program, mut args, env, .. } = render(target, options).map_err(failed)?;
    if let Program::Path(path) | Program::Brought(path) = program {
        args.insert(0, path.display().to_string());
    }
    let within = target.definition.node.ready_within.unwrap_or(DEFAULT_WITHIN);
    let output = command::run_with(&args, &env, &target.base_dir, within).await.map_err(failed)?;
    if let Some(log) = log {
        let entry = format!("== {subject}\n{}{}", output.stdout, output.stderr);
        // The error below has the cause even without the log.
        let file = File::options().create(true).append(true).open(log);
        let _ = file.and_then(|mut file| writeln!(file, "{}", entry.trim_end()));
    }
    let log = log.map(|log| format!("; its output is in {}", log.display())).unwrap_or_default();
    match output.status {
        Some(status) if status.success() => Ok(()),
        Some(_) => Err(format!("{subject} failed ({}){log}", output.cause())),
        None => {
            let seconds = within.as_secs_f64();
            Err(format!("{subject} did not end within {seconds} s; `within = SECONDS` raises the limit{log}"))
        }
    }
}
