//! The `[workload_defaults]` table, with which a target file says what its system guarantees.

use workloads::internal::{Field, FileError, Text};
use workloads::registry::Entry;

use super::template::{Scope, Templates};

/// Stands for every workload that has the option `isolation`.
const TRANSACTIONS: &str = "transactions";

#[derive(Debug)]
struct OptionDefault {
    workload: Entry,
    option: String,
    value: Text,
}

/// Default options of built-in workloads, in file order.
#[derive(Debug)]
pub struct WorkloadDefaults(Vec<OptionDefault>);

fn options_of(workload: &Entry) -> Vec<&'static str> {
    (workload.build)().settings().iter().map(|setting| setting.name).collect()
}

fn read_group(name: &str, field: &Field) -> Result<Vec<OptionDefault>, FileError> {
    let all = workloads::all().iter();
    let is_meant =
        |it: &&Entry| it.name == name || name == TRANSACTIONS && options_of(it).contains(&"isolation");
    let group: Vec<_> = all.clone().filter(is_meant).collect();
    if group.is_empty() {
        let known = all.map(|it| it.name).chain([TRANSACTIONS]).collect::<Vec<_>>().join(", ");
        return Err(field.at.error(format!("unknown workload; expected one of: {known}")));
    }
    let mut defaults = Vec::new();
    for &workload in group {
        for (option, value) in field.table(&options_of(&workload))?.entries_as_written()? {
            defaults.push(OptionDefault { workload, option: option.to_owned(), value: value.text()? });
        }
    }
    Ok(defaults)
}

impl WorkloadDefaults {
    pub(super) fn read(top: &Field) -> Result<Self, FileError> {
        let groups: Vec<_> = top.each_of("workload_defaults", read_group)?;
        Ok(WorkloadDefaults(groups.into_iter().flatten().collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Renders and validates the defaults of one workload, as names and values.
    pub(super) fn render(
        &self,
        workload: &str,
        templates: &Templates,
        scope: &Scope,
    ) -> Result<Vec<(String, String)>, FileError> {
        let render = |default: &OptionDefault| {
            let value = templates.render(&default.value, scope)?;
            let accepted = (default.workload.build)().set(&default.option, &value);
            accepted.map_err(|reason| default.value.location.error(reason))?;
            Ok((default.option.clone(), value))
        };
        self.0.iter().filter(|default| default.workload.name == workload).map(render).collect()
    }
}
