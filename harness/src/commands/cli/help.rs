//! The two help pages that have a layout of their own: the commands by task, and `run -h`.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// The commands that users see, by task. A command's description must fit beside its name in 80 columns.
const TASKS: [(&str, &[&str]); 6] = [
    ("Test a system", &["run", "suite", "merge"]),
    ("Read results", &["explain", "report", "serve"]),
    ("Find and fix a bug", &["hunt", "explore", "shrink", "confirm"]),
    ("Add your own system", &["new", "try", "maelstrom"]),
    ("Work with histories", &["check", "convert"]),
    ("Look up and maintain", &["list", "doctor", "clean", "manual"]),
];

const RUN_EXAMPLES: &str = "  stormglass run raft-kv
  stormglass run raft-kv --bug raft.leader-reads-locally -f partition:primaries
  stormglass run redis --endpoint db1:6379";

/// The arguments of `run` that a first test needs, by ID, each with a description that fits one line.
const FIRST_RUN_FLAGS: [(&str, &str); 11] = [
    ("target", "System to test (`list targets`), or a target file"),
    ("workload", "Workload to run (`list workloads`)"),
    ("faults", "Faults to inject (`list faults`), `all` or `none`"),
    ("time_limit", "Duration of the workload"),
    ("nodes", "Number of nodes"),
    ("rate", "Operations per second"),
    ("opt", "Set an option (`list targets NAME`)"),
    ("bug", "Enable a seeded bug (`list bugs`)"),
    ("seed", "Seed for the workload and the faults"),
    ("backend", "local, docker, ssh or simulated"),
    ("endpoint", "Test a running Redis or etcd"),
];

/// Replaces the list of commands by one section for each task.
pub(super) fn with_tasks(program: Command) -> Command {
    let styles = program.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (task, names) in TASKS {
        let _ = writeln!(template, "\n{header}{task}:{header:#}");
        for name in names {
            let about = program.find_subcommand(name).and_then(Command::get_about);
            let _ =
                writeln!(template, "  {literal}{name:<9}{literal:#}  {}", about.cloned().unwrap_or_default());
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}

/// Replaces the help of `run` by a page that fits a screen of 24 lines.
///
/// Clap's own short help cannot leave out the headings, and the flags that it hides lose their text in the
/// man page.
pub(super) fn with_short_run_help(run: Command) -> Command {
    let styles = run.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut page = format!(
        "{}\n\n{header}Examples:{header:#}\n{RUN_EXAMPLES}\n\n\
         {header}Usage:{header:#} {literal}stormglass run{literal:#} [OPTIONS] <TARGET>\n",
        run.get_about().cloned().unwrap_or_default()
    );
    for (id, description) in FIRST_RUN_FLAGS {
        let Some(arg) = run.get_arguments().find(|arg| arg.get_id() == id) else { continue };
        let _ = write!(page, "  {literal}{:<26}{literal:#}{description}", syntax(arg));
        for value in arg.get_default_values() {
            let _ = write!(page, " [default: {}]", value.to_string_lossy());
        }
        page.push('\n');
    }
    page.push_str("\n`stormglass run --help` shows all flags.");
    run.override_help(page)
}

/// Returns the names of a flag with its value, or the name of a positional argument.
fn syntax(arg: &Arg) -> String {
    let value = arg.get_value_names().and_then(|names| names.first()).map_or("", |name| name.as_str());
    match (arg.get_short(), arg.get_long()) {
        (Some(short), Some(long)) => format!("-{short}, --{long} <{value}>"),
        (None, Some(long)) => format!("    --{long} <{value}>"),
        (_, None) => format!("<{value}>"),
    }
}
