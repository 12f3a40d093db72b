//! The page of `stormglass serve`: a table of all runs, two of them side by side, one that goes on.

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

/// The page. It asks the server that it came from, and nobody else.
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
