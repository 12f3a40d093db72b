//! The option with which a user gives a built-in server any of its own settings.

use super::{OptionError, TargetOption, TargetOptions};

pub(crate) const OPTION: TargetOption<'static> =
    TargetOption::new("settings", "further settings of the server, as NAME=VALUE;NAME=VALUE");

/// Returns each name with its value. The server checks them.
pub(crate) fn read(options: &TargetOptions) -> Result<Vec<(&str, &str)>, OptionError> {
    let is_name = |name: &str| {
        name.starts_with(char::is_alphabetic)
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c))
    };
    let mut settings = Vec::new();
    for entry in options.get(OPTION.name).unwrap_or_default().split([';', '\n']).map(str::trim) {
        match entry.split_once('=') {
            Some((name, value)) if is_name(name.trim()) => settings.push((name.trim(), value.trim())),
            _ if entry.is_empty() => {}
            _ => {
                let reason = format!(
                    "--opt settings: `{}` is not NAME=VALUE; put `;` between two",
                    entry.escape_debug()
                );
                return Err(OptionError { reason });
            }
        }
    }
    Ok(settings)
}
