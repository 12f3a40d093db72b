//! The requests of a trial on a time axis, and its fields beside the serial ones, as plain text.

use crate::account::explanation::Explanation;
use crate::text::columns;

const AXIS_COLUMNS: u64 = 16;

/// Cuts from the middle, since a path ends with its object, and a request with its status.
fn fitted(line: &str, width: usize) -> String {
    let mut characters = Vec::from_iter(line.chars());
    if characters.len() > width {
        let start = width * 2 / 3;
        let end = (start + 1 + characters.len() - width).min(characters.len());
        characters.splice(start..end, ['…']);
    }
    String::from_iter(characters)
}

impl Explanation {
    /// Returns a line with a bar for each request, if the violation is one of scenarios.
    pub(crate) fn request_lines(&self, width: usize) -> Vec<String> {
        let timed = self.operations.iter().filter(|_| !self.comparison.is_empty());
        let mut spans = Vec::from_iter(timed.filter_map(|it| Some((it.from?, it.to.or(it.from)?, &it.text))));
        checkers::internal::cold::sort(&mut spans);
        let start = spans.first().map_or(0, |span| span.0);
        let length = spans.iter().map(|span| span.1.saturating_sub(start)).max().unwrap_or(0).max(1);
        let column =
            |time: u64| (time.saturating_sub(start).saturating_mul(AXIS_COLUMNS - 1) / length) as usize;
        let line = |(from, to, text): &(u64, u64, &String)| {
            let bar =
                " ".repeat(column(*from)) + &"━".repeat(column(*to).saturating_sub(column(*from)).max(1));
            let ms = (from - start) as f64 / 1e6;
            fitted(&format!("{ms:5.1} ms {bar:0$} {text}", AXIS_COLUMNS as usize), width)
        };
        spans.iter().map(line).collect()
    }

    /// Returns the table in columns if it fits, and else with one line for each cell.
    pub(crate) fn comparison_lines(&self, width: usize) -> Vec<String> {
        let Some((headings, rows)) = self.comparison.split_first() else { return Vec::new() };
        let widest =
            |at: usize| self.comparison.iter().filter_map(|row| row.get(at)).map(|it| columns(it)).max();
        let widths = Vec::from_iter((0..headings.len()).filter_map(widest));
        if widths.iter().map(|width| width + 2).sum::<usize>() <= width + 2 {
            let cell =
                |(cell, width): (&String, &usize)| format!("{cell}{}", " ".repeat(width + 2 - columns(cell)));
            let line = |row: &Vec<String>| {
                String::from_iter(row.iter().zip(&widths).map(cell)).trim_end().to_owned()
            };
            return self.comparison.iter().map(line).collect();
        }
        let cell = |(heading, cell): (&String, &String)| match heading.is_empty() {
            true => fitted(cell, width),
            false => fitted(&format!("  {heading}: {cell}"), width),
        };
        rows.iter().flat_map(|row| headings.iter().zip(row).map(cell)).collect()
    }
}
