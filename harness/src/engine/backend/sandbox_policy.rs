//! Decides whether local nodes get a sandbox.

use std::sync::OnceLock;

use machines::sandbox::support;

/// A variable, because the runs of suites, hunts and test libraries must all follow it.
pub(crate) const VARIABLE: &str = "STORMGLASS_SANDBOX";

/// The line with which a run, a suite or a hunt says that it has none.
pub(crate) const NOTICE: &str = "no sandbox: servers run on loopback, with no disk or packet faults";

static USES_SANDBOX: OnceLock<bool> = OnceLock::new();

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Policy {
    /// Only built-in targets may do without one.
    Usual,
    Required,
    Optional,
    Off,
}

impl Policy {
    pub(crate) const NAMES: [&str; 3] = ["required", "optional", "off"];

    /// The error is a value that names no policy.
    pub(crate) fn read() -> Result<Self, String> {
        match std::env::var_os(VARIABLE).unwrap_or_default().to_string_lossy().trim() {
            "" => Ok(Policy::Usual),
            "required" => Ok(Policy::Required),
            "optional" => Ok(Policy::Optional),
            "off" => Ok(Policy::Off),
            other => Err(other.to_owned()),
        }
    }
}

pub(crate) fn uses_sandbox() -> bool {
    // The plans in unit tests must not depend on the machine.
    *USES_SANDBOX.get_or_init(|| match Policy::read() {
        _ if cfg!(test) => true,
        Ok(Policy::Usual | Policy::Optional) => support::works(),
        Ok(Policy::Off) => false,
        Ok(Policy::Required) | Err(_) => true,
    })
}

/// Prints the notice if any plan so far has local nodes without a sandbox.
pub(crate) fn announce() {
    if USES_SANDBOX.get() == Some(&false) {
        machines::output::err(NOTICE);
    }
}
