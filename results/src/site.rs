//! The page of `stormglass serve`: the table of runs, run comparison and the live view.

use crate::page::Page;

const SCRIPTS: [&str; 9] = [
    include_str!("../report/errors.js"),
    include_str!("../report/dom.js"),
    include_str!("../report/data.js"),
    include_str!("../report/charts.js"),
    include_str!("../report/site/runs.js"),
    include_str!("../report/site/trend.js"),
    include_str!("../report/site/compare.js"),
    include_str!("../report/site/live.js"),
    include_str!("../report/site/main.js"),
];

/// Renders the page. It sends requests only to its own origin.
pub fn page() -> String {
    Page {
        title: "Runs",
        summary: "All runs in a table.",
        data: "null",
        scripts: &SCRIPTS,
        allows_fetch: true,
    }
    .render()
}
