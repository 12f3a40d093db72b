//! The server program that `--opt binary` selects.

use std::process::{Command, Stdio};

use crate::types::{TargetOption, TargetOptions, is_installed, resolve_program};

pub(crate) const OPTION: TargetOption =
    TargetOption::new("binary", "server program to run, such as valkey-server (default: redis-server)");

pub(super) const VALKEY_OPTION: TargetOption =
    TargetOption::new(OPTION.name, "server program to run (default: valkey-server)");

/// Each of these names both a program and its package.
pub(crate) const REDIS: &str = "redis-server";
pub(super) const VALKEY: &str = "valkey-server";

pub(crate) fn chosen(options: &TargetOptions, default: &str) -> String {
    resolve_program(options.get(OPTION.name).unwrap_or(default))
}

/// Returns a message if `binary` is not installed.
pub(crate) fn missing(binary: &str, package: &str) -> Option<String> {
    (!is_installed(binary))
        .then(|| format!("cannot find `{binary}`; install the package `{package}`, or set --opt binary"))
}

/// Returns a message if `binary` reports a version from before `WAITAOF`.
pub(super) fn lacks_waitaof(binary: &str) -> Option<String> {
    let output = Command::new(binary).arg("--version").stdin(Stdio::null()).output().ok()?;
    let output = String::from_utf8_lossy(&output.stdout);
    let mut numbers = output.strip_prefix("Redis server v=")?.split('.').map(str::parse::<u32>);
    let (major, minor) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    ((major, minor) < (7, 2)).then(|| {
        format!("--opt waitaof needs Redis 7.2 or later, but `{binary}` is {major}.{minor}; set --opt binary")
    })
}
