//! The `[hunt]` table, which says what `stormglass hunt` may do to the system.

use workloads::internal::{Field, FileError, Text};

use super::option::OptionDefinition;
use crate::adapter::HuntSettings;

const MAX_FAULTS: u32 = 100;

pub(super) fn read(top: &Field, options: &[OptionDefinition]) -> Result<HuntSettings, FileError> {
    let Some(field) = top.get("hunt") else { return Ok(HuntSettings::default()) };
    let table = field.table(&["survives", "max_faults", "vary", "log_errors", "log_ignore"])?;
    let list = |name: &str| table.optional(name, texts);
    Ok(HuntSettings {
        survives: list("survives")?.unwrap_or(HuntSettings::default().survives),
        max_faults: table.optional("max_faults", |field| field.within(1..=MAX_FAULTS))?,
        vary: table.each_of("vary", |name, field| Ok((name.to_owned(), values(name, field, options)?)))?,
        log_errors: list("log_errors")?.unwrap_or_default(),
        log_ignore: list("log_ignore")?.unwrap_or_default(),
        ..HuntSettings::default()
    })
}

/// An empty text would match every line of a log.
fn texts(field: &Field) -> Result<Vec<String>, FileError> {
    let check = |text: Text| match text.text.trim() {
        "" => Err(text.location.error("this entry is empty; remove it")),
        _ => Ok(text.text),
    };
    field.texts()?.into_iter().map(check).collect()
}

fn values(name: &str, field: &Field, options: &[OptionDefinition]) -> Result<Vec<String>, FileError> {
    let error = |reason: String| Err(field.at.error(reason));
    let Some(option) = options.iter().find(|option| option.name == name) else {
        return error(format!("there is no option `{name}`; define it in [options]"));
    };
    if option.secret {
        return error(format!(
            "`{name}` is secret, so a finding could not state its value; remove it, or give the option secret = false"
        ));
    }
    let values = field.words()?;
    match values.iter().find(|value| !option.values.is_empty() && option.listed(value).is_none()) {
        Some(value) => error(format!("`{value}` is not among the values: {}", option.values.join(", "))),
        None => Ok(values),
    }
}
