//! The options of the target.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::services;
use super::topology::Topology;
use crate::types::{OptionError, TargetOption, TargetOptions};

pub(super) const OPTIONS: [TargetOption<'static>; 10] = [
    TargetOption::new("bin", "the program of each node (required)"),
    TargetOption::new("args", "its arguments, quoted as in a shell"),
    TargetOption::new("names", "the names of the nodes, separated by commas (default: n0, n1, …)"),
    TargetOption::new("latency", "the mean delay between nodes and to services, in ms (default: 0)"),
    TargetOption::new("latency-dist", "its distribution: constant (default), uniform or exponential"),
    TargetOption::new("topology", "for broadcast: grid (default), line, total, tree, tree2, tree3 or tree4"),
    TargetOption::new("availability", "the share of operations that must succeed: `total`, or 0 to 1"),
    TargetOption::new(
        "durable",
        "whether the program survives a restart by keeping files: true or false (default)",
    ),
    TargetOption::new(
        "storm",
        "the messages per request from which a run ends as a storm (default: 2000; 0 never, and logs and silence have no limit)",
    ),
    TargetOption::new(
        "log",
        "what to print as it happens: any of stderr, send and recv, separated by commas",
    ),
];

const MAX_LATENCY_MS: f64 = 60_000.0;
const MAX_NAME_BYTES: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Distribution {
    Constant,
    Uniform,
    Exponential,
}

/// The validated options.
#[derive(Clone, Debug)]
pub struct Settings {
    pub(super) program: PathBuf,
    pub(super) args: Vec<String>,
    /// The name of each node.
    pub names: Vec<String>,
    pub(super) latency_us: f64,
    pub(super) distribution: Distribution,
    pub(super) topology: Topology,
    pub(super) storm: u64,
    /// The words of the option `log`.
    pub log: Vec<String>,
    pub(super) seed: u64,
}

fn bad(name: &str, value: &str, problem: &str) -> OptionError {
    OptionError { reason: format!("--opt {name}={value}: {problem}") }
}

impl Settings {
    /// Reads the options of a run.
    ///
    /// # Errors
    /// Fails if a value is invalid, or if the program cannot be executed.
    pub fn of(options: &TargetOptions) -> Result<Self, OptionError> {
        let number = |name: &str, most: f64, default: f64| match options.get(name) {
            None => Ok(default),
            Some("total") if name == "availability" => Ok(1.0),
            Some(text) => (text.parse().ok().filter(|number| (0.0..=most).contains(number)))
                .ok_or_else(|| bad(name, text, &format!("expected a number from 0 to {most}"))),
        };
        number("availability", 1.0, 0.0)?;
        is_durable(options)?;
        let distributions = [
            ("constant", Distribution::Constant),
            ("uniform", Distribution::Uniform),
            ("exponential", Distribution::Exponential),
        ];
        let log = list(options.get("log").unwrap_or_default());
        if let Some(word) = log.iter().find(|word| !["stderr", "send", "recv"].contains(&word.as_str())) {
            return Err(bad("log", word, "expected stderr, send or recv"));
        }
        let args = options.get("args").unwrap_or_default();
        let args = shlex::split(args).ok_or_else(|| bad("args", args, "a quotation mark is not closed"))?;
        Ok(Settings {
            program: program(options.get("bin"))?,
            args: args.into_iter().map(absolute_if_file).collect(),
            names: names(options)?,
            latency_us: number("latency", MAX_LATENCY_MS, 0.0)? * 1000.0,
            distribution: options.choice("latency-dist", &distributions)?.unwrap_or(Distribution::Constant),
            topology: options.choice("topology", &Topology::ALL)?.unwrap_or(Topology::Grid),
            storm: number("storm", 1e9, 2000.0)? as u64,
            log,
            seed: options.seed,
        })
    }
}

pub(super) fn is_durable(options: &TargetOptions) -> Result<bool, OptionError> {
    Ok(options.choice("durable", &[("true", true), ("false", false)])?.unwrap_or(false))
}

fn list(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// Each node has its own working directory, so `python3 raft.py` needs the whole path.
fn absolute_if_file(word: String) -> String {
    let path = Path::new(&word);
    let whole =
        (word.contains(['.', '/']) && path.is_file()).then(|| std::path::absolute(path).ok()).flatten();
    whole.and_then(|path| path.into_os_string().into_string().ok()).unwrap_or(word)
}

fn program(bin: Option<&str>) -> Result<PathBuf, OptionError> {
    let Some(bin) = bin.filter(|bin| !bin.is_empty()) else {
        return Err(OptionError {
            reason: "maelstrom needs a program; name it with --opt bin=FILE".to_owned(),
        });
    };
    let fail =
        |problem: &str| Err(OptionError { reason: format!("cannot run the program {bin}: {problem}") });
    let in_path = std::env::var_os("PATH").filter(|_| !bin.contains('/')).unwrap_or_default();
    let mut candidates =
        [PathBuf::from(bin)].into_iter().chain(std::env::split_paths(&in_path).map(|dir| dir.join(bin)));
    let Some(path) = candidates.find(|path| path.is_file()).and_then(|path| std::path::absolute(path).ok())
    else {
        return fail(if Path::new(bin).is_dir() {
            "it is a directory; name the executable file"
        } else {
            "there is no such file"
        });
    };
    if path.metadata().is_ok_and(|file| file.permissions().mode() & 0o111 == 0) {
        return fail(&format!("it is not executable; run `chmod +x {bin}`"));
    }
    let mut start = [0; 256];
    let length = std::fs::File::open(&path).and_then(|mut file| std::io::Read::read(&mut file, &mut start));
    let start = String::from_utf8_lossy(&start[..length.unwrap_or(0)]).into_owned();
    match start.strip_prefix("#!").and_then(|rest| rest.split('\n').next()) {
        Some(line) if line.ends_with('\r') => {
            fail("its first line ends in CRLF; save it with Unix line endings")
        }
        Some(line) if line.split_whitespace().next().is_some_and(|name| !Path::new(name).exists()) => {
            fail(&format!("the interpreter in its first line, `{}`, is not installed", line.trim()))
        }
        _ => Ok(path),
    }
}

fn names(options: &TargetOptions) -> Result<Vec<String>, OptionError> {
    let Some(text) = options.get("names") else {
        return Ok((0..options.nodes).map(|number| format!("n{number}")).collect());
    };
    let mut names = list(text);
    let is_plain = |name: &String| {
        name.len() <= MAX_NAME_BYTES
            && name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
    };
    let is_taken = |at: usize, name: &String| {
        super::line::client_number(name).is_some()
            || name.starts_with("client")
            || services::NAMES.contains(&name.as_str())
            || names[..at].contains(name)
    };
    if let Some((_, name)) =
        names.iter().enumerate().find(|(at, name)| !is_plain(name) || is_taken(*at, name))
    {
        return Err(bad(
            "names",
            text,
            &format!("`{name}` cannot name a node; use distinct names such as n1"),
        ));
    }
    if names.len() < options.nodes {
        return Err(bad(
            "names",
            text,
            &format!("the run has {} nodes; add names or lower --nodes", options.nodes),
        ));
    }
    names.truncate(options.nodes);
    Ok(names)
}
