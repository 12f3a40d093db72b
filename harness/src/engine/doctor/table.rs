//! Formats findings for a terminal.

use machines::output::wrap;

use super::Finding;

const NAME_COLUMNS: usize = 17;
const VERDICT_COLUMNS: usize = 5;

/// Formats the findings as a table, at most 80 columns wide.
pub fn render(findings: &[Finding]) -> String {
    let mut table = String::new();
    for finding in findings {
        let verdict = if finding.works { "yes" } else { "no" };
        let label = format!("{:NAME_COLUMNS$}{verdict:VERDICT_COLUMNS$}", finding.name);
        paragraph(&mut table, &label, &finding.detail);
        if !finding.works && !finding.faults.is_empty() {
            paragraph(&mut table, "", &format!("needed for: {}", finding.faults.join("; ")));
        }
        if let Some(fix) = finding.fix {
            let earlier = findings.iter().find(|it| it.fix == Some(fix)).filter(|it| it.name != finding.name);
            let fix = earlier.map_or_else(|| fix.to_owned(), |it| format!("see \"{}\" above", it.name));
            paragraph(&mut table, "", &format!("to fix: {fix}"));
        }
    }
    table
}

fn paragraph(table: &mut String, label: &str, text: &str) {
    let indent = NAME_COLUMNS + VERDICT_COLUMNS;
    table.push_str(&wrap(&format!("{label:indent$}"), indent, text));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_shows_missing_capabilities_and_fixes() {
        let findings = [
            Finding {
                name: "TAP",
                works: true,
                detail: "device made".to_owned(),
                fix: None,
                faults: &["none"],
            },
            Finding {
                name: "user namespaces",
                works: false,
                detail: "the kernel refused namespaces even with a user namespace: EPERM: \
                         Operation not permitted"
                    .to_owned(),
                fix: Some("set a sysctl"),
                faults: &["every fault on local nodes", "more"],
            },
        ];
        let expected = "\
TAP              yes  device made
user namespaces  no   the kernel refused namespaces even with a user namespace:
                      EPERM: Operation not permitted
                      needed for: every fault on local nodes; more
                      to fix: set a sysctl
";
        assert_eq!(render(&findings), expected);
        assert!(expected.lines().all(|line| line.len() <= 80));
    }
}
