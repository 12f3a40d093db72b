//! The `workloads` list and the `[workload.NAME]` tables of a target file.

use std::path::Path;

use workloads::file::Definition;
use workloads::internal::{Field, FileError};

use crate::types::OwnWorkloads;

impl OwnWorkloads {
    pub(super) fn read(top: &Field, dir: &Path, of_client: Vec<&'static str>) -> Result<Self, FileError> {
        Ok(OwnWorkloads { definitions: Definition::all_in(top)?, dir: dir.to_owned(), of_client })
    }

    /// Returns the names of all workloads that the target offers, the default first.
    pub(super) fn offered(&self, top: &Field) -> Result<Vec<&'static str>, FileError> {
        let scenarios = top.get(super::scenario::TABLE).map(|_| checkers::internal::scenarios::NAME);
        let own = || scenarios.into_iter().chain(self.definitions.iter().map(Definition::name));
        let (mut names, others) = match top.get("workloads") {
            Some(field) => {
                let built_in = workloads::all().iter().map(|entry| entry.name);
                let known: Vec<_> = own().chain(built_in).map(|name| (name, name)).collect();
                let listed =
                    field.list()?.iter().map(|it| it.choice(&known)).collect::<Result<Vec<_>, _>>()?;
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
