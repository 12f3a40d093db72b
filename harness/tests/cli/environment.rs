//! Runs in difficult environments: a full disk, an unprivileged user, a closed pipe.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use crate::program::{CLEANUP_TIMEOUT, Running, TestDir, finish, stormglass, wait_until};
use crate::verdicts::{dir_with_redis, redis_file};

/// An arbitrary non-root UID. It needs no entry in /etc/passwd.
const ORDINARY_USER: u32 = 64_322;

fn is_root() -> bool {
    nix::unistd::geteuid().is_root()
}

/// Mounts a tmpfs of this size at `--out`, visible only to the command.
fn with_small_disk(mut command: Command, dir: &TestDir, size: &str) -> Command {
    fs::create_dir(dir.out()).unwrap();
    let (out, size) = (dir.out(), format!("size={size}"));
    // SAFETY: the strings are allocated before the fork, and the closure only makes system calls.
    unsafe {
        command.pre_exec(move || {
            let none = None::<&str>;
            unshare(CloneFlags::CLONE_NEWNS)?;
            mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
            mount(Some("tmpfs"), &out, Some("tmpfs"), MsFlags::empty(), Some(size.as_str()))?;
            Ok(())
        })
    };
    command
}

#[test]
fn live_full_disk_is_a_harness_failure_that_names_the_path() {
    if !is_root() {
        println!("skipped: only root can make a small disk");
        return;
    }
    // The disk fills up while writing the plan, or during the load.
    for size in ["4k", "300k"] {
        let dir = TestDir::new();
        let command = dir.raft(&["--nodes", "3", "--faults", "none", "--time-limit", "20s"]);
        let ended = finish(with_small_disk(command, &dir, size)).with_code(255);
        dir.assert_nothing_is_left();
        let (stderr, out) = (&ended.stderr, dir.out());
        let message = stderr.lines().find(|line| line.starts_with("error: ")).expect(stderr);
        assert!(message.contains(out.to_str().unwrap()), "{size}: {stderr}");
        assert!(message.contains("No space left") && message.contains("--out"), "{size}: {stderr}");
        assert!(stderr.contains("The harness failed: "), "{size}: {stderr}");
    }
}

#[test]
fn disk_faults_without_fuse_are_refused_before_the_start() {
    if !is_root() || !std::path::Path::new("/dev/fuse").exists() {
        println!("skipped: only root can hide /dev/fuse");
        return;
    }
    for faults in ["disk:lose-unsynced", "kill,disk"] {
        let dir = TestDir::new();
        let mut command = dir.raft(&["--faults", faults]);
        // SAFETY: the closure only makes system calls.
        unsafe {
            command.pre_exec(|| {
                let none = None::<&str>;
                unshare(CloneFlags::CLONE_NEWNS)?;
                mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
                mount(Some("/dev/null"), "/dev/fuse", none, MsFlags::MS_BIND, none)?;
                // With `nodev`, not even root can open the device.
                mount(
                    none,
                    "/dev/fuse",
                    none,
                    MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_NODEV,
                    none,
                )?;
                Ok(())
            })
        };
        let stderr = finish(command).with_code(254).stderr;
        assert!(["/dev/fuse", "to fix: ", "--faults"].iter().all(|part| stderr.contains(part)), "{stderr}");
        assert!(!dir.out().exists(), "{faults} started a run");
    }
}

#[test]
fn unusable_output_directory_is_a_harness_failure_that_names_the_path() {
    let dir = TestDir::new();
    fs::write(dir.out(), "a file").unwrap();
    let ended = finish(dir.raft(&["--nodes", "1", "--faults", "none"])).with_code(255);
    assert!(ended.stderr.contains(dir.out().to_str().unwrap()), "{}", ended.stderr);
    assert_eq!(ended.stderr.lines().count(), 1, "{}", ended.stderr);
}

#[test]
fn live_an_ordinary_user_can_run() {
    let dir = TestDir::new();
    // The other user may not have access to the build directory.
    let program = dir.path().join("stormglass");
    fs::copy(env!("CARGO_BIN_EXE_stormglass"), &program).unwrap();
    for path in [dir.path(), &program] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o777)).unwrap();
    }
    let as_user = |args: &[&str]| {
        let mut command = Command::new(&program);
        command.args(args).stdin(Stdio::null()).current_dir("/");
        if is_root() {
            command.uid(ORDINARY_USER).gid(ORDINARY_USER);
        }
        command
    };
    let findings = finish(as_user(&["doctor", "--json"])).with_code(0).json();
    let sandbox =
        findings["capabilities"].as_array().unwrap().iter().find(|one| one["name"] == "sandbox").unwrap();
    if sandbox["works"] != true {
        println!("skipped: an ordinary user has no sandbox here: {}", sandbox["detail"]);
        return;
    }
    let mut command = as_user(&["run", "raft-kv", "--nodes", "3", "--rate", "300", "--time-limit", "3s"]);
    command.args(["--fault-interval", "600ms", "--seed", "30"]).arg("--out").arg(dir.out());
    let _ = finish(command).with_code(0);
    dir.assert_nothing_is_left();
    let plan = dir.json("plan.json");
    assert_eq!(plan["sandbox"]["privilege"], "user-namespace", "{plan}");
    let tap_is_open = fs::metadata("/dev/net/tun").is_ok_and(|tun| tun.permissions().mode() & 0o006 == 0o006);
    let network = plan["network"].as_str().unwrap();
    assert!(tap_is_open || network.contains("AF_PACKET"), "{network}");
}

#[test]
fn live_closed_output_pipe_does_not_end_the_run() {
    let dir = TestDir::new();
    let mut command = dir.raft(&["--nodes", "1", "--faults", "none", "--time-limit", "1s"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    // As `2>&1 | head -1` does.
    let mut first = String::new();
    BufReader::new(child.stderr.take().unwrap()).read_line(&mut first).unwrap();
    assert!(first.starts_with("stormglass: raft-kv"), "{first}");
    let ended = wait_until(crate::program::LIMIT, || child.try_wait().unwrap());
    let _ = (child.kill(), child.wait());
    assert_eq!(ended.expect("the run ends").code(), Some(0));
    assert_eq!(dir.json("results.json")["exit_code"], 0);
    assert!(wait_until(CLEANUP_TIMEOUT, || dir.server("n1").is_none().then_some(())).is_some());
}

#[test]
fn live_new_files_in_tmp_vanish_and_existing_ones_stay_usable() {
    let Some(dir) = dir_with_redis() else { return };
    let file = tempfile::NamedTempFile::new_in("/tmp").unwrap();
    let socket = tempfile::Builder::new().make_in("/tmp", |path| UnixListener::bind(path)).unwrap();
    // The run has to create these two.
    let out = tempfile::tempdir_in("/tmp").unwrap();
    let capture = tempfile::tempdir_in("/tmp").unwrap();
    fs::remove_dir(&out).unwrap();
    fs::remove_dir(&capture).unwrap();
    let temp_files = ["/tmp", "/dev/shm"]
        .map(|directory| format!("{directory}/{}.litter", dir.path().file_name().unwrap().display()));
    let script = format!(
        "touch {}; echo kept > {}; redis-cli -s {} < /dev/null",
        temp_files.join(" "),
        file.path().display(),
        socket.path().display()
    );
    let target = redis_file(&dir, &script, "");
    let mut command = stormglass(["run", &target, "-w", "register", "--faults", "none", "-t", "1s", "--out"]);
    command.arg(out.path()).arg("--pcap").arg(capture.path()).current_dir("/tmp");
    socket.as_file().set_nonblocking(true).unwrap();
    let mut running = Running::start(command);
    drop(running.await_some("a connection to the socket", |_| socket.as_file().accept().ok()));
    running.end_within(crate::program::LIMIT).with_code(0);
    assert_eq!(fs::read_to_string(&file).unwrap(), "kept\n");
    assert!(out.path().join("latest/report.html").exists() && capture.path().join("n1.pcapng").exists());
    assert_eq!(temp_files.map(|path| fs::remove_file(path).is_ok()), [false; 2]);
}
