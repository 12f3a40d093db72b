//! The `workloads` list and the `[workload.NAME]` tables of a target file.

use std::path::Path;

use workloads::file::Definition;

use super::fields::{FileError, Location, Source, Table};
use crate::types::OwnWorkloads;

impl OwnWorkloads {
    pub(super) fn read(
        source: &Source,
        top: &Table,
        dir: &Path,
        of_client: Vec<&'static str>,
    ) -> Result<Self, FileError> {
        let parse = |_| Definition::parse_tables(&source.file.to_string_lossy(), source.text);
        let definitions = top.field("workload").map(parse).transpose().map_err(|error| {
            // The message begins with the file and the line.
            let message = error.to_string();
            let rest =
                message.strip_prefix(&*source.file.to_string_lossy()).and_then(|it| it.split_once(": "));
            let (line, reason) = rest.unwrap_or(("", &message));
            Location { line: line.trim_start_matches(':').parse().unwrap_or(0), ..top.location.clone() }
                .error(reason)
        })?;
        Ok(OwnWorkloads { definitions: definitions.unwrap_or_default(), dir: dir.to_owned(), of_client })
    }

    /// Returns the names of all workloads that the target offers, the default first.
    pub(super) fn offered(&self, top: &Table) -> Result<Vec<&'static str>, FileError> {
        let own = || self.definitions.iter().map(Definition::name);
        let (mut names, others) = match top.field("workloads") {
            Some(field) => {
                let built_in = workloads::all().iter().map(|entry| entry.name);
                let known: Vec<_> = own().chain(built_in).map(|name| (name, name)).collect();
                let listed =
                    field.list()?.iter().map(|it| it.one_of(&known)).collect::<Result<Vec<_>, _>>()?;
                (listed, own().collect())
            }
            None => (own().collect(), self.of_client.clone()),
        };
        for name in others {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        Ok(names)
    }
}
