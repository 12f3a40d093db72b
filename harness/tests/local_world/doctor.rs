//! Runs the checks of `stormglass doctor` on this machine.

use std::process::ExitCode;

use harness::doctor;

use crate::sandbox::{interfaces, mounts};
use crate::scenario::{Scenario, Skip, User};

pub fn leaves_nothing_behind() -> Result<(), Skip> {
    let before = (mounts(), interfaces());
    examined(User::Current)?;
    assert_eq!((mounts(), interfaces()), before);
    Ok(())
}

pub fn as_a_user() -> Result<(), Skip> {
    examined(User::Unprivileged)
}

fn examined(user: User) -> Result<(), Skip> {
    let (status, text) = Scenario::new(user, "doctor", &[]).finish()?;
    assert!(status.success(), "{text}");
    print!("{text}");
    Ok(())
}

/// Runs the checks and asserts the properties that hold on any machine.
pub fn run() -> ExitCode {
    let findings = doctor::examine();
    let table = doctor::render(&findings);
    print!("{table}");
    assert!(table.lines().all(|line| line.chars().count() <= 100), "a line is too long");
    for finding in &findings {
        assert_eq!(finding.fix.is_none(), finding.works, "{finding:?}");
        assert!(!finding.detail.is_empty(), "{finding:?}");
    }
    let waits = nix::sys::wait::waitpid(None, None);
    assert_eq!(waits, Err(nix::errno::Errno::ECHILD), "a child process was left behind");
    let json = serde_json::to_string(&findings).expect("plain data");
    assert!(json.starts_with(r#"[{"name":"sandbox","works":"#), "{json}");
    ExitCode::SUCCESS
}
