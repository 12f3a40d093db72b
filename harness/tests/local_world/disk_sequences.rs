//! Holds the table of `disk_sequences.py` against the simulated disk, and against real ext4 and XFS.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use ::disk::internal::SyncObserver;
use ::disk::{Disk, PowerFailure};

use crate::scenario::Skip;

/// The script's exit code if the kernel forbids a call.
const UNSUPPORTED: i32 = 77;
/// XFS needs 300 MB.
const IMAGE_BYTES: u64 = 320 << 20;
/// In the order of the table's columns.
const FILE_SYSTEMS: [&str; 2] = ["ext4", "xfs"];

struct Sequence {
    steps: String,
    /// On each of [`FILE_SYSTEMS`].
    outcomes: Vec<String>,
}

fn script(mode: &str, directory: &Path, steps: &str) -> Command {
    let mut command = Command::new("/usr/bin/python3");
    command.args(["-S", "-c", include_str!("disk_sequences.py"), mode]).arg(directory).arg(steps);
    command
}

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{:?}: {error}", command.get_program()));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn table() -> Vec<Sequence> {
    let sequence = |line: &str| {
        let mut outcomes: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let steps = outcomes.split_off(FILE_SYSTEMS.len()).join(" ");
        Sequence { steps, outcomes }
    };
    output(&mut script("list", Path::new("."), "")).lines().map(sequence).collect()
}

/// The disk keeps a change exactly if both file systems do.
pub fn run_simulated(directory: &Path) {
    let mut wrong = Vec::new();
    for (number, Sequence { steps, outcomes }) in table().into_iter().enumerate() {
        let data = directory.join(number.to_string());
        fs::create_dir(&data).expect("a directory");
        output(&mut script("prepare", &data, ""));
        let disk = Arc::new(Disk::mount(&data, 1).expect("a disk"));
        let mut act = script("act", &data, &steps);
        let observer = SyncObserver::prepare(Arc::clone(&disk), &mut act).expect("a socket");
        let mut child = act.spawn().expect("Python");
        let sees_syncfs = observer.start().expect("a thread");
        let status = child.wait().expect("a child process");
        if status.code() == Some(UNSUPPORTED) || (steps.contains("syncfs") && !sees_syncfs) {
            println!("  skipped on this kernel: {steps}");
            continue;
        }
        assert!(status.success(), "{steps}");
        disk.power_failure(PowerFailure::LoseUnsynced).expect("a power failure");
        let expected = if outcomes == ["kept", "kept"] { "kept" } else { "lost" };
        if output(&mut script("check", &data, &steps)) != expected {
            wrong.push(format!("{steps}: not {expected}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// A copy of a mounted image has what a power failure would leave.
pub fn run_real(directory: &Path) -> Result<(), Skip> {
    if let Err(error) = File::options().write(true).open("/dev/loop-control") {
        return Err(Skip(format!("mounting an image needs root and loop devices: {error}")));
    }
    let [prepared, running, crashed, data] =
        ["prepared", "running", "crashed", "data"].map(|it| directory.join(it));
    fs::create_dir(&data).expect("a directory");
    let copy = |from: &Path, to: &Path| {
        // A loop device may still use the old file.
        let _ = fs::remove_file(to);
        output(Command::new("cp").arg("--sparse=always").args([from, to]));
    };
    let unmount = || output(Command::new("umount").arg(&data));
    let mut wrong = Vec::new();
    for (column, file_system) in FILE_SYSTEMS.into_iter().enumerate() {
        // Neither an access time nor ext4's timer may commit the journal.
        let options = if file_system == "ext4" { "loop,noatime,commit=600" } else { "loop,noatime,nouuid" };
        let mount = |image: &Path| output(Command::new("mount").args(["-o", options]).args([image, &data]));
        File::create(&prepared).and_then(|image| image.set_len(IMAGE_BYTES)).expect("an image");
        output(
            Command::new(format!("/sbin/mkfs.{file_system}"))
                .args(["-q", "-b"])
                .arg(if file_system == "ext4" { "4096" } else { "size=4096" })
                .arg(&prepared),
        );
        mount(&prepared);
        output(&mut script("prepare", &data, ""));
        unmount();
        for Sequence { steps, outcomes } in table() {
            copy(&prepared, &running);
            mount(&running);
            let status = script("act", &data, &steps).status().expect("Python");
            copy(&running, &crashed);
            unmount();
            if status.code() == Some(UNSUPPORTED) {
                println!("  skipped on this kernel: {steps}");
                continue;
            }
            assert!(status.success(), "{steps}");
            mount(&crashed);
            let found = output(&mut script("check", &data, &steps));
            unmount();
            println!("  {file_system}: {found}: {steps}");
            if outcomes[column] != "any" && outcomes[column] != found {
                wrong.push(format!("{steps}: {found} on {file_system}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}
