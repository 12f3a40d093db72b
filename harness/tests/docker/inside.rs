//! Tests Stormglass itself in a container, which is how it runs on macOS and Windows.

use std::path::Path;
use std::process::Command;

use crate::engine::BARE;

const FOR_SANDBOX: &str = "--cap-add SYS_ADMIN --cap-add NET_ADMIN";
const FOR_CLOCKS: &str = "--cap-add SYS_PTRACE";
const FOR_DISKS: &str = "--device /dev/fuse";
const FOR_APPARMOR: &str = "--security-opt apparmor=unconfined";

/// Runs the binary in an empty image, with this machine's libraries.
#[track_caller]
fn output_in_container(flags: &str, arguments: &str, code: i32) -> String {
    let mut command = Command::new("docker");
    command.args(["run", "--rm", "--network=none", "--tmpfs=/tmp", "--workdir=/tmp"]);
    for dir in ["/usr", "/lib", "/lib64"].into_iter().filter(|dir| Path::new(dir).exists()) {
        command.arg(format!("--volume={dir}:{dir}:ro"));
    }
    command.arg(concat!("--volume=", env!("CARGO_BIN_EXE_stormglass"), ":/stormglass:ro"));
    command.args(flags.split_whitespace()).args([BARE, "/stormglass"]).args(arguments.split(' '));
    let output = command.output().expect("the docker client");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

pub fn flags() {
    let error = output_in_container("", "run raft-kv --faults disk --quiet", 254);
    assert!(error.contains(FOR_SANDBOX), "{error}");

    let flags = [FOR_SANDBOX, FOR_CLOCKS, FOR_DISKS, FOR_APPARMOR];
    let without = output_in_container("", "doctor", 0);
    let (_, advice) = without.split_once("runs in a container").expect(&without);
    assert!(flags.iter().all(|flag| advice.contains(flag)), "{advice}");

    if Path::new("/dev/fuse").exists() {
        let with = output_in_container(&flags.join(" "), "doctor", 0);
        assert!(!with.contains("runs in a container"), "{with}");
    }
}
