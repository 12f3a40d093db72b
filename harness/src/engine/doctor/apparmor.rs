//! The remedy on a machine where AppArmor restricts user namespaces.

use machines::sandbox::apparmor::{self, CAUSE};

use super::{Finding, PROBED_IN_SANDBOX};

/// The commands must not be wrapped, so they are not part of the table.
const FIX: &str = "give this program an AppArmor profile; `stormglass doctor` ends with the commands";

/// Replaces the remedy of a probe that has failed because of the restriction.
pub(super) fn advise(finding: &mut Finding, has_sandbox: impl FnOnce() -> bool) {
    let is_affected =
        matches!(finding.name, "sandbox" | "user namespaces") || PROBED_IN_SANDBOX.contains(&finding.name);
    if is_affected && !has_sandbox() {
        finding.detail = CAUSE.to_owned();
        finding.fix = Some(FIX);
    }
}

/// Returns the commands that the findings refer to, if any.
pub(crate) fn apparmor_advice(findings: &[Finding]) -> Option<String> {
    findings.iter().any(|finding| finding.fix == Some(FIX)).then(apparmor::advice)
}
