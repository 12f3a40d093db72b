//! Refuses a copy that would lose, together with a database's data, settings on which a verdict depends.

use std::collections::BTreeMap;
use std::path::Path;

use model::deployment::ReportedServer;

use super::binds::{is_copyable, is_written, source_of};
use super::data::{Data, Fate};
use super::{Project, entries};
use crate::backend::attached::{AttachError, Options};
use crate::backend::kubectl::{list, text};

/// PostgreSQL's files of settings, in the order in which it reads them.
const FILES: [&str; 2] = ["postgresql.conf", "postgresql.auto.conf"];
/// The spellings of the defaults of those settings, which the copy has too.
const DEFAULTS: [&str; 6] = ["on", "true", "yes", "1", "", "read committed"];
const MAX_VISITS: usize = 200_000;

/// Returns each setting about persistence, replication or isolation that the files in `dir` state.
fn stated_in(dir: &Path) -> Vec<(String, String)> {
    // Patroni writes these files anew from settings that the copy has.
    if dir.join("patroni.dynamic.json").exists() {
        return Vec::new();
    }
    let files = FILES.map(|file| std::fs::read_to_string(dir.join(file)).unwrap_or_default());
    let mut stated: BTreeMap<&str, &str> = BTreeMap::new();
    for line in files.iter().flat_map(|file| file.lines()) {
        let line = line.split('#').next().unwrap_or_default().trim();
        if let Some((name, value)) = line.split_once(['=', ' ', '\t']) {
            stated.insert(name, value.trim_matches(['=', ' ', '\t', '\'']));
        }
    }
    stated.retain(|_, value| !DEFAULTS.iter().any(|default| value.eq_ignore_ascii_case(default)));
    ReportedServer::new("postgres", |name| stated.get(name).copied()).settings.into_iter().collect()
}

fn quoted(word: &str) -> String {
    shlex::try_quote(word).unwrap_or_default().into_owned()
}

impl Project {
    pub(super) fn check_stored_settings(&self, options: &Options) -> Result<(), AttachError> {
        if self.data != Data::Empty {
            return Ok(());
        }
        let sieve = self.sieve();
        let started = entries(&self.resolved["services"]).filter(|(name, _)| options.services.contains(name));
        for (name, service) in started {
            let command = service["command"].to_string().replace('-', "_");
            let mounts = list(&service["volumes"]).iter();
            for mount in mounts.filter(|mount| is_copyable(mount) && is_written(mount)) {
                let mut lost = Vec::new();
                let mut visits = 0;
                // The copy reports what cannot be read.
                let _ = sieve.walk(&source_of(mount), |path, found, fate| {
                    if found.is_dir() && fate == Fate::Emptied {
                        lost.extend(stated_in(path));
                    }
                    visits += 1;
                    Ok(visits < MAX_VISITS)
                });
                lost.retain(|(setting, _)| !command.contains(&format!("{setting}=")));
                if lost.is_empty() {
                    continue;
                }
                let flag = |(setting, value): &(String, String)| format!("-c {setting}={}", quoted(value));
                let flags: Vec<_> = lost.iter().map(flag).collect();
                let without = format!("{name}:{}", text(&mount["target"]));
                return Err(AttachError::Refused(format!(
                    "the data of the service `{name}` has settings that its copy would lack, so the verdict would not \
                     apply to your server; add `{}` to its `command`, or test it without them with `--without {}`",
                    flags.join(" "),
                    quoted(&without)
                )));
            }
        }
        Ok(())
    }
}
