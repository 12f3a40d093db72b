//! Tests the cleanup after a controller is killed.

use std::process::Command;

use crate::controller::{Controller, wait_until};
use crate::engine::{BARE, create_unrelated_resources, has_unrelated_resources, make_bare_image, resources};

/// Uses an image that has neither Stormglass nor any library.
pub fn killed_controller() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    make_bare_image();
    let mut run = Controller::start("wait", dir.path(), 3, Some(BARE)).ready();
    let found = resources(run.pid()).expect("a run");
    assert_eq!((found.containers.len(), found.networks.len()), (3, 1));
    run.kill();
    let ((), after) = wait_until("the end of a run", || resources(run.pid()).is_none().then_some(()));
    println!("     nothing was left {} ms after SIGKILL", after.as_millis());
}

pub fn clean() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    make_bare_image();
    create_unrelated_resources();
    let (living_dir, dead_dir) = (dir.path().join("living"), dir.path().join("dead"));
    let living = Controller::start("wait", &living_dir, 1, None).ready();
    let mut dead = Controller::start("wait", &dead_dir, 1, None).ready();
    let (spared, removed) = (resources(living.pid()).unwrap(), resources(dead.pid()).unwrap());

    dead.kill_cleanup_process();
    dead.kill();
    // The container exits because its agent has lost the controller. The network remains.
    let alone = || resources(dead.pid()).filter(|left| left.containers.is_empty());
    let (left, _) = wait_until("the end of a container", alone);
    assert_eq!(left.networks, removed.networks);

    let (dry, real) = (stormglass_clean(&["--dry-run"]), stormglass_clean(&[]));
    let network = &removed.networks[0];
    assert!(dry.contains(&format!("network {network}: would be removed")), "{dry}");
    assert!(real.contains(&format!("network {network}: removed")), "{real}");
    assert!(real.contains(&format!("run {}: skipped, process", spared.owner.run)), "{real}");
    assert!(resources(dead.pid()).is_none());
    let still = resources(living.pid()).expect("the live run");
    assert_eq!((still.containers, still.networks), (spared.containers, spared.networks));

    let everything = stormglass_clean(&["--all", "--images"]);
    assert!(everything.contains("image stormglass:"), "{everything}");
    assert_eq!(stormglass_clean(&["--all", "--images"]), "nothing to remove\n");
    assert!(has_unrelated_resources());
}

#[track_caller]
fn stormglass_clean(options: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_stormglass")).arg("clean").args(options).output();
    let output = output.expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}
