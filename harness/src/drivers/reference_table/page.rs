//! Keeps the excerpt of the table in this folder's `README.md` true. `UPDATE_DOCS=1` rewrites it.

use workloads::internal::reference::Behavior;

use super::table::{self, Expected};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/drivers/reference_table/README.md");

fn behaviors() -> String {
    let kind = |it: Behavior| if it.is_broken() { "broken" } else { "correct" };
    let row = |it: &Behavior| format!("| `{}` | {} | {} |\n", it.name(), kind(*it), it.summary());
    "| `behavior` | Kind | The store |\n|---|---|---|\n".to_owned()
        + &Behavior::ALL.iter().map(row).collect::<String>()
}

/// Lists the results of the built-in workloads under their default promise.
fn detections() -> String {
    let mut text = "| Workload | Detects | Can miss |\n|---|---|---|\n".to_owned();
    let sections = table::read();
    for section in sections.iter().filter(|section| workloads::by_name(&section.heading).is_some()) {
        let list = |is_listed: fn(Expected<'_>) -> bool| {
            let broken = Behavior::ALL.iter().filter(|it| it.is_broken());
            let listed = broken.filter(|it| is_listed(section.expected(**it, section.promises()[0])));
            listed.map(|it| it.name()).collect::<Vec<_>>().join(", ")
        };
        let (detects, passes) = (
            list(|it| matches!(it, Expected::Invalid(_))),
            list(|it| matches!(it, Expected::Valid | Expected::ByChance(..))),
        );
        text += &format!("| `{}` | {detects} | {passes} |\n", section.heading);
    }
    text
}

#[test]
fn the_page_on_workloads_shows_the_table() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let mut updated = page.clone();
    for table in [behaviors(), detections()] {
        let start =
            updated.find(table.lines().next().unwrap()).expect("the page has the header of the table");
        let end = start + updated[start..].find("\n\n").unwrap() + 1;
        updated.replace_range(start..end, &table);
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(PAGE, updated).unwrap();
    }
    assert!(
        page == updated,
        "reference_table/README.md differs from table.txt; run this test with UPDATE_DOCS=1"
    );
}
