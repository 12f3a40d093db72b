//! Recognizes Ubuntu's restriction of user namespaces, and words the ways around it.
//!
//! The kernel moves a program without a profile to `unprivileged_userns` when it creates a user namespace. That
//! profile denies every capability, so one of the sandbox's next steps fails. If the profile is not loaded, the
//! kernel refuses the namespace itself.

use std::fmt::Write;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// The cause, as a clause.
pub const CAUSE: &str = "AppArmor restricts user namespaces on this machine";

const RESTRICTED_PROFILE: &str = "unprivileged_userns";

/// Returns whether the restriction applies to this program, unless it has root's capabilities.
pub fn restricts_user_namespaces() -> bool {
    let label = fs::read_to_string("/proc/self/attr/apparmor/current").unwrap_or_default();
    if label.contains(RESTRICTED_PROFILE) {
        return true;
    }
    let has_profile = !matches!(label.trim(), "" | "unconfined");
    !has_profile && is_switched_on()
}

fn is_switched_on() -> bool {
    let read = |name: &str| fs::read_to_string(Path::new("/proc/sys/kernel").join(name));
    // A profile does not help against this older switch.
    if read("unprivileged_userns_clone").is_ok_and(|value| value.trim() == "0") {
        return false;
    }
    match read("apparmor_restrict_unprivileged_userns") {
        Ok(value) => value.trim() != "0",
        Err(error) => error.kind() == ErrorKind::PermissionDenied,
    }
}

/// Returns the cause and the remedies, from the narrowest to the widest, on several lines.
pub fn advice() -> String {
    let program = std::env::current_exe().ok();
    let profile = program.map(|program| profile_advice(&program)).unwrap_or_default();
    format!(
        "{CAUSE}.
To try the built-in servers without changing anything, add `--backend simulated`.
{profile}To lift the restriction for all programs, until the next boot:
  sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0"
    )
}

fn profile_advice(program: &Path) -> String {
    // Each build and installation gets a file of its own, so that one does not replace another.
    let name = format!("stormglass-{:08x}", crc32fast::hash(program.as_os_str().as_bytes()));
    let path = escaped(program);
    format!(
        r#"To allow user namespaces only for the program at this path, and what it starts:
  printf '%s\n' 'abi <abi/4.0>,' \
    'profile {name} "{path}" flags=(unconfined) {{ userns, }}' |
    sudo tee /etc/apparmor.d/{name}
  sudo apparmor_parser --replace /etc/apparmor.d/{name}
"#
    )
}

/// Leaves no character that the shell's single quotes, or AppArmor's patterns and variables, would interpret.
fn escaped(path: &Path) -> String {
    let mut text = String::new();
    for &byte in path.as_os_str().as_bytes() {
        if byte.is_ascii_alphanumeric() || b"/._-".contains(&byte) {
            text.push(char::from(byte));
        } else {
            let _ = write!(text, "\\x{byte:02x}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_cannot_end_its_quotes_or_match_other_programs() {
        let advice = profile_advice(Path::new("/home/o'b \"é\"/*@{x}\n/stormglass"));
        let path = r#""/home/o\x27b\x20\x22\xc3\xa9\x22/\x2a\x40\x7bx\x7d\x0a/stormglass""#;
        assert!(advice.contains(path), "{advice}");
    }
}
