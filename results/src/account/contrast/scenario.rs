//! The fields of a trial beside those of the serial ones. The checker has chosen them.

use checkers::internal::scenarios::Case;

use super::{Contrast, Row, Table};
use crate::account::scenarios::table;

pub(super) fn of(case: Case) -> Option<Contrast> {
    let mut rows = table(&case).into_iter();
    let headings = rows.next()?;
    let row = |cells: Vec<String>| {
        let [name, serial @ .., seen] = &cells[..] else { return None };
        let is_wrong = case.fields.contains(name) || !serial.contains(seen) && case.fields.is_empty();
        Some(Row { wrong: is_wrong.then(String::new), cells, bar: None })
    };
    let rows = rows.filter(|cells| cells.len() == headings.len()).filter_map(row).collect();
    let columns = Vec::from_iter(headings.iter().map(String::as_str));
    let table = Table::new("The same requests in other trials, and in this one".to_owned(), &columns, rows);
    Some(Contrast { labels: case.requests, table, ..Contrast::default() })
}
