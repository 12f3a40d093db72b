//! The order in which roles start: that of the file, except that a role follows those in its `after`.

use workloads::internal::{Field, FileError};
use workloads::nearest::did_you_mean;

/// Returns the index of the role that a field names.
pub(super) fn index_of(field: &Field, names: &[(&str, usize)]) -> Result<usize, FileError> {
    let given = field.string()?;
    let found = names.iter().find(|(name, _)| *name == given);
    found.map(|(_, index)| *index).ok_or_else(|| {
        let known: Vec<&str> = names.iter().map(|(name, _)| *name).collect();
        let hint = did_you_mean(given, &known);
        field.at.error(format!("unknown role `{given:.64}`{hint}; the roles are: {}", known.join(", ")))
    })
}

/// Returns the indices of the tables in the order of their start.
pub(super) fn of(tables: &[&(String, Field)], names: &[(&str, usize)]) -> Result<Vec<usize>, FileError> {
    let mut sorter = Sorter { tables, names, path: Vec::new(), order: Vec::new() };
    for role in 0..tables.len() {
        sorter.place(role)?;
    }
    Ok(sorter.order)
}

struct Sorter<'a> {
    tables: &'a [&'a (String, Field)],
    names: &'a [(&'a str, usize)],
    /// The roles that are being placed, each of which waits for the next.
    path: Vec<usize>,
    order: Vec<usize>,
}

impl Sorter<'_> {
    fn place(&mut self, role: usize) -> Result<(), FileError> {
        if self.order.contains(&role) {
            return Ok(());
        }
        self.path.push(role);
        let (_, table) = self.tables[role];
        for field in table.get("after").map(Field::items).unwrap_or_default() {
            let earlier = index_of(field, self.names)?;
            if let Some(start) = self.path.iter().position(|waiting| *waiting == earlier) {
                let cycle: Vec<&str> =
                    self.path[start..].iter().chain([&earlier]).map(|at| self.names[*at].0).collect();
                let cycle = cycle.join(" after ");
                return Err(field
                    .at
                    .error(format!("the roles wait for each other ({cycle}); remove one of these entries")));
            }
            self.place(earlier)?;
        }
        self.path.pop();
        self.order.push(role);
        Ok(())
    }
}
