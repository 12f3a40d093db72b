//! Finds the type and the answer of a row in columns such as `error`, `status` and `result`.

use super::cells::Cell;
use crate::event::EventType;
use crate::formats::outcome::{Report, Role, answers_with_data};
use crate::text::shortened;

const ADD_TYPE: &str = "add a column `type` with ok, fail or info";

/// The columns of a table that say how an operation ended.
pub(super) struct Outcomes {
    columns: Vec<Outcome>,
    /// The first line that became `info` although it does not say so.
    first_unsure: Option<usize>,
    /// Whether a read had its answer in a result column, and whether one had only a word such as `done` there.
    has_answers: bool,
    has_bare_success: bool,
}

struct Outcome {
    position: usize,
    name: String,
    role: Role,
    /// Whether a row has spelled out its success. An empty cell then cannot mean success too.
    has_success: bool,
    first_empty: Option<usize>,
}

impl Outcomes {
    pub(super) fn of(names: &[String]) -> Self {
        let column = |(position, name): (usize, &String)| {
            let role = Role::of(name)?;
            Some(Outcome { position, name: shortened(name), role, has_success: false, first_empty: None })
        };
        Outcomes {
            columns: names.iter().enumerate().filter_map(column).collect(),
            first_unsure: None,
            has_answers: false,
            has_bare_success: false,
        }
    }

    /// Returns whether the column at `position` is one of these.
    pub(super) fn has(&self, position: usize) -> bool {
        self.columns.binary_search_by_key(&position, |column| column.position).is_ok()
    }

    /// Returns the position of the cell that holds the answer of `f`.
    pub(super) fn answer(&mut self, cells: &[Cell], f: &str, value: &str) -> Result<Option<usize>, String> {
        let lacks_answer = value.is_empty() && answers_with_data(f);
        for column in self.columns.iter().filter(|column| column.role == Role::Result) {
            let report = column.role.report(&cells[column.position].1, f);
            self.has_answers |= lacks_answer && report == Report::Other;
            self.has_bare_success |= lacks_answer && report == Report::Succeeded;
            if self.has_answers && self.has_bare_success {
                let name = &column.name;
                return Err(format!(
                    "`{name}` has both answers and words such as `ok`; move the answers to `value`"
                ));
            }
            if report == Report::Other {
                return Ok(Some(column.position));
            }
        }
        Ok(None)
    }

    /// Returns the type of an operation that has an end, but no type.
    pub(super) fn event_type(
        &mut self,
        cells: &[Cell],
        f: &str,
        value: &str,
        line: usize,
    ) -> Result<EventType, String> {
        let mut greatest = Report::Nothing;
        let mut empty = Vec::new();
        for (at, column) in self.columns.iter_mut().enumerate() {
            let text = &*cells[column.position].1;
            match (column.role.report(text, f), column.role) {
                // For a change, a result such as 0 may be an answer or a failure.
                (Report::Other, Role::Result) if answers_with_data(f) || text == value => {}
                (Report::Other, _) => {
                    let (name, text) = (&column.name, shortened(text));
                    return Err(format!(
                        "the `{name}` `{text}` does not say whether this succeeded; {ADD_TYPE}"
                    ));
                }
                (Report::Nothing, Role::Status | Role::Success) => empty.push(at),
                (report, _) => {
                    column.has_success |= report == Report::Succeeded;
                    greatest = greatest.max(report);
                }
            }
        }
        for at in empty.into_iter().filter(|_| greatest == Report::Nothing) {
            self.columns[at].first_empty.get_or_insert(line);
        }
        for Outcome { name, first_empty, .. } in self.columns.iter().filter(|column| column.has_success) {
            if let Some(line) = first_empty {
                return Err(format!(
                    "`{name}` is empty in line {line}, so its outcome is unclear; {ADD_TYPE}"
                ));
            }
        }
        if greatest == Report::Unsure {
            self.first_unsure.get_or_insert(line);
        }
        Ok(greatest.event_type())
    }

    pub(super) fn warning(&self) -> Option<String> {
        Some(format!(
            "line {}: an operation that went wrong counts as `info`, so it may have had an effect; if it \
             cannot have had one, {ADD_TYPE}",
            self.first_unsure?
        ))
    }
}
