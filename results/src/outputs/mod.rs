//! Renders one run for people.
//!
//! | module | contents |
//! |---|---|
//! | `summary` | the terminal, and Markdown |
//! | `report`, `page` | `report.html`, and self-contained pages in general |
//! | `brief` | the output of `explain` |
//! | `issue`, `power_failures` | `ISSUE.md` |
//! | `deployment` | the containers of a run, for both the report and `ISSUE.md` |

pub(crate) mod brief;
mod comparison;
pub(crate) mod deployment;
pub(crate) mod issue;
pub(crate) mod page;
pub(crate) mod power_failures;
pub mod report;
pub mod summary;
