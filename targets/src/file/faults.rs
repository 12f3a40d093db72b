//! The faults that a file offers: its `[fault.NAME]` tables and the drills of its protocol.
//! `docs/reference/faults.md` documents each field.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use checkers::Name;
use workloads::internal::{Field, FileError};

use super::FileTarget;
use super::client::Transport;
use crate::clients::protocol::Protocol;
use crate::types::fault_command::FaultCommand;
use crate::types::{NodeAddress, TargetOptions};

const FIELDS: &[&str] = &["aim", "begin", "end", "seen", "timeout", "seen_within"];
const AIMS: [&str; 6] = ["one", "minority", "majority", "primaries", "followers", "all"];
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const DEFAULT_SEEN_WITHIN: Duration = Duration::from_secs(20);
const MAX_FAULTS: usize = 100;
const MAX_NAME_BYTES: usize = 40;
/// Linux limits one argument to 128 KiB.
const MAX_SCRIPT_BYTES: usize = 64 << 10;

impl FileTarget {
    pub(super) fn drill_protocol(
        &self,
        cluster: &[NodeAddress],
        options: &TargetOptions,
    ) -> Option<Arc<dyn Protocol>> {
        let scope =
            self.scope_of(cluster.first()?, cluster, Path::new("data"), &self.scope(options), None).ok()?;
        match self.definition.client.transport(&self.templates, &scope).ok()? {
            Transport::Store(protocol) => Some(protocol),
            Transport::Program(_) | Transport::Absent => None,
        }
    }

    pub(super) fn client_addresses(&self, cluster: &[NodeAddress]) -> Vec<(Name, String)> {
        let address =
            |node: &NodeAddress| Some((node.name.clone(), self.last_start(&node.name).ok()?.address.clone()));
        cluster.iter().filter_map(address).collect()
    }
}

/// Reads the `[fault.NAME]` tables of a TOML file and ignores its other fields.
///
/// # Errors
/// Fails if the file is unreadable or a table is invalid. The error names the line and the field.
pub fn load_faults(path: &Path) -> Result<Vec<FaultCommand>, FileError> {
    let (text, dir) = super::read_file(path)?;
    parse(path, &text, &dir)
}

fn parse(path: &Path, text: &str, dir: &Path) -> Result<Vec<FaultCommand>, FileError> {
    let top = Field::from_toml(path, text)?;
    let faults: Vec<FaultCommand> = top.each_of("fault", |name, field| fault(name, field, dir))?;
    if faults.len() > MAX_FAULTS {
        return Err(top.at.error(format!("{} faults exceed the maximum of {MAX_FAULTS}", faults.len())));
    }
    Ok(faults)
}

fn fault(name: &str, field: &Field, dir: &Path) -> Result<FaultCommand, FileError> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if name.is_empty() || name.len() > MAX_NAME_BYTES || !name.chars().all(is_plain) {
        return Err(field
            .at
            .error(format!("invalid fault name; use up to {MAX_NAME_BYTES} letters, digits, - and _")));
    }
    let table = field.table(FIELDS)?;
    let (seen, compares_output) = match table.get("seen") {
        Some(seen) if seen.is_table() => {
            let seen = seen.table(&["changes"])?;
            (Some(seen.required("changes", "set it to a command whose output the fault changes")?), true)
        }
        seen => (seen, false),
    };
    Ok(FaultCommand {
        name: name.to_owned(),
        aim: table.optional("aim", |aim| aim.choice(&AIMS.map(|aim| (aim, aim))))?,
        begin: script(table.required("begin", "set it to the command that injects the fault")?)?,
        end: table.optional("end", script)?,
        seen: seen.map(script).transpose()?,
        compares_output,
        timeout: table.duration_of("timeout", durations::TIMEOUT)?.unwrap_or(DEFAULT_TIMEOUT),
        seen_within: table.duration_of("seen_within", durations::TIMEOUT)?.unwrap_or(DEFAULT_SEEN_WITHIN),
        dir: dir.to_owned(),
    })
}

fn script(field: &Field) -> Result<String, FileError> {
    let reject = |reason: &str| Err(field.at.error(reason));
    if field.list().is_ok() {
        return reject("write the command as one string; /bin/sh runs it");
    }
    // The shell would take a carriage return as part of a word.
    let script = field.string()?.replace("\r\n", "\n");
    // Other braces are left alone, because `kubectl` and `docker` have templates of their own.
    let is_template = script.split("{{").skip(1).any(|rest| {
        ["node.", "nodes", "opt.", "ports.", "env.", "here"]
            .iter()
            .any(|name| rest.trim_start().starts_with(name))
    });
    if is_template {
        return reject(
            "a command is not a template; use variables such as \"$STORMGLASS_HOST\", \"$STORMGLASS_PORT\" and \"$STORMGLASS_OPT_NAME\"",
        );
    }
    if script.trim().is_empty() {
        return reject("the command is empty");
    }
    if script.contains('\0') {
        return reject("the command contains a NUL character");
    }
    if script.len() > MAX_SCRIPT_BYTES {
        return reject("the command is longer than 64 KiB; move it to a script file");
    }
    Ok(script)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(fields: &str) -> Result<FaultCommand, String> {
        let faults =
            parse(Path::new("f.toml"), &format!("title = 'other'\n[fault.a]\n{fields}"), Path::new("."));
        faults.map(|mut faults| faults.remove(0)).map_err(|error| error.to_string())
    }

    #[test]
    fn keeps_scripts_as_written() {
        let fault =
            read("begin = '''\r\na\r\nb'''\nseen.changes = 'docker inspect -f {{.Id}} db'\ntimeout = '2m'")
                .unwrap();
        assert_eq!((fault.begin.as_str(), fault.timeout), ("a\nb", Duration::from_secs(120)));
        assert_eq!(
            (fault.seen.as_deref(), fault.compares_output),
            (Some("docker inspect -f {{.Id}} db"), true)
        );
    }

    #[test]
    fn errors_name_the_line_and_the_remedy() {
        for (fields, expected) in [
            ("end = 'a'", "f.toml:2: fault.a: `begin` is missing"),
            ("begin = ' '", "f.toml:3: fault.a.begin: the command is empty"),
            ("begin = ['a']", "one string"),
            ("begin = 'ping {{ node.ip }}'", "$STORMGLASS_HOST"),
            ("begin = 'a'\naim = 'leader'", "primaries"),
            ("begin = 'a'\ntimeout = '2h'", "f.toml:4: fault.a.timeout: `2h` is out of range"),
            ("begin = 'a'\nseen = {}", "`changes` is missing"),
            ("begin = 'a'\nstop = 'b'", "f.toml:4: fault.a.stop: unknown field"),
            ("begin = 'a'\n[fault.'a,b']", "invalid fault name"),
        ] {
            let error = read(fields).unwrap_err();
            assert!(error.contains(expected), "{fields}: {error}");
        }
    }
}
