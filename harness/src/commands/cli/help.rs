//! The help pages that have a layout of their own: the commands by task, and each `-h` that would exceed a screen.

mod short_pages;

use std::fmt::Write as _;

use clap::{Arg, Command};

use short_pages::{SHORT_PAGES, ShortPage};

/// The commands that users see, by task. A command's description must fit beside its name in 80 columns.
const TASKS: [(&str, &[&str]); 6] = [
    ("Test a system", &["run", "suite", "merge"]),
    ("Read results", &["explain", "report", "serve"]),
    ("Find and fix a bug", &["hunt", "explore", "shrink", "confirm"]),
    ("Add your own system", &["new", "try", "maelstrom"]),
    ("Work with histories", &["check", "convert"]),
    ("Look up and maintain", &["list", "doctor", "clean", "manual"]),
];

/// Replaces the list of commands by one section for each task.
pub(super) fn with_tasks(program: Command) -> Command {
    let header = program.get_styles().get_header();
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (task, names) in TASKS {
        let _ = write!(template, "\n{header}{task}:{header:#}\n{}", command_rows(&program, names));
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}

/// Replaces the help of the program, and of each command with many flags, by a page that fits a screen of 24 lines.
///
/// Clap's own short help cannot leave out the headings, and the flags that it hides lose their text in the
/// man page.
pub(super) fn with_short_pages(program: Command) -> Command {
    let mut text = format!("{}\n\n{}\n", about(&program), usage(&program, "stormglass"));
    for (_, names) in TASKS {
        text += &command_rows(&program, names);
    }
    text += "`stormglass --help` adds examples and the exit codes.";
    let program = program.override_help(text);
    SHORT_PAGES.iter().fold(program, |program, page| with_page(program, page.command, page))
}

/// Gives the page to the subcommand at `path`.
fn with_page(command: Command, path: &[&str], page: &ShortPage) -> Command {
    if let [name, rest @ ..] = path {
        return command.mut_subcommand(name, |inner| with_page(inner, rest, page));
    }
    let text = short_text(&command, page);
    command.override_help(text)
}

fn short_text(command: &Command, page: &ShortPage) -> String {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let name = format!("stormglass {}", page.command.join(" "));
    let mut text = format!("{}\n\n{header}Examples:{header:#}\n", about(command));
    for example in page.examples {
        let _ = writeln!(text, "  {name} {example}");
    }
    let _ = writeln!(text, "\n{}", usage(command, &name));

    let rows = page.flags.iter().filter_map(|(flag, description)| Some((find(command, flag)?, description)));
    let width = rows.clone().map(|(arg, _)| syntax(arg).len()).max().unwrap_or(0);
    for (arg, description) in rows {
        let _ = write!(text, "  {literal}{:<width$}{literal:#}  {description}", syntax(arg));
        for value in arg.get_default_values().iter().filter(|_| !arg.is_hide_default_value_set()) {
            let _ = write!(text, " [default: {}]", value.to_string_lossy());
        }
        text.push('\n');
    }
    let _ = write!(text, "\n`{name} --help` shows all flags.");
    text
}

fn command_rows(program: &Command, names: &[&str]) -> String {
    let literal = program.get_styles().get_literal();
    let mut rows = String::new();
    for command in names.iter().filter_map(|name| program.find_subcommand(name)) {
        let _ = writeln!(rows, "  {literal}{:<9}{literal:#}  {}", command.get_name(), about(command));
    }
    rows
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

fn usage(command: &Command, name: &str) -> String {
    command.clone().bin_name(name.to_owned()).render_usage().ansi().to_string()
}

/// Returns the flag with this long name, or the positional argument with this ID.
fn find<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|arg| arg.get_long().unwrap_or(arg.get_id().as_str()) == name)
}

/// Returns the names of a flag with its value, or the name of a positional argument.
fn syntax(arg: &Arg) -> String {
    let value = arg.get_value_names().and_then(|names| names.first()).map_or("", |name| name.as_str());
    let flag = match (arg.get_short(), arg.get_long()) {
        (Some(short), Some(long)) => format!("-{short}, --{long}"),
        (None, Some(long)) => format!("    --{long}"),
        (_, None) if arg.is_required_set() => return format!("<{value}>"),
        (_, None) => return format!("[{value}]"),
    };
    // The value that `--first=NAMES` can have is optional.
    let needs_value = arg.get_action().takes_values() && !arg.is_require_equals_set();
    if needs_value { format!("{flag} <{value}>") } else { flag }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::cli::{definition, parse};

    #[test]
    fn short_pages_have_only_visible_flags_and_examples_that_parse() {
        let program = definition();
        for page in SHORT_PAGES {
            let command =
                page.command.iter().try_fold(&program, |outer, name| outer.find_subcommand(name)).unwrap();
            for (flag, _) in page.flags {
                assert!(
                    find(command, flag).is_some_and(|arg| !arg.is_hide_set()),
                    "{:?} {flag}",
                    page.command
                );
            }
            for example in page.examples {
                let line = format!("stormglass {} {example}", page.command.join(" "));
                assert!(parse(line.split(' ')).is_ok(), "{line}");
            }
        }
    }
}
