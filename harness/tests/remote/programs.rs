//! Checks for the external programs that the Docker and remote tests need.

/// Returns a reason to skip the test if `program`, a name or an absolute path, is not installed.
///
/// Panics instead if `STORMGLASS_REQUIRE_SERVERS=1`, so that CI cannot pass by skipping.
pub fn require(program: &str) -> Result<(), String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    if std::env::split_paths(&path).any(|dir| dir.join(program).is_file()) {
        return Ok(());
    }
    let reason = format!("{program} is not installed");
    let is_required = std::env::var("STORMGLASS_REQUIRE_SERVERS").is_ok_and(|value| value == "1");
    assert!(!is_required, "{reason}, but STORMGLASS_REQUIRE_SERVERS=1; run ci/setup.sh");
    Err(reason)
}
