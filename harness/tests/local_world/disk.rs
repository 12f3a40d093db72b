//! Tests of disk faults as programs see them.

use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use harness::disk::{Damage, Disk, DiskConditions, DiskError, FsyncError, FsyncSeen, PowerFailure, probe};
use nix::fcntl::{FallocateFlags, fallocate};
use nix::mount::{MsFlags, mount};
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::{Mode, SFlag, makedev, mknod};
use nix::unistd::Pid;
use tempfile::TempDir;

use crate::scenario::{Scenario, Skip, User, if_nightly, wait_until};
use crate::{disk_conformance, disk_crash, disk_databases, disk_sequences, disk_server};

/// How long a killed process or sandbox may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The kill is repeated because its timing cannot be controlled.
const KILL_ROUNDS: usize = 10;

pub fn faults() -> Result<(), Skip> {
    run_case(User::Current, "faults")
}

pub fn server() -> Result<(), Skip> {
    run_case(User::Current, "server")
}

pub fn conformance() -> Result<(), Skip> {
    run_case(User::Current, "conformance")
}

pub fn power_failures() -> Result<(), Skip> {
    run_case(User::Current, "crash")
}

pub fn sequences() -> Result<(), Skip> {
    run_case(User::Current, "sequences")
}

pub fn real_sequences() -> Result<(), Skip> {
    if_nightly(Err(Skip("slow: run by ci/nightly".to_owned())), Ok(()))?;
    run_case(User::Current, "real-sequences")
}

pub fn redis() -> Result<(), Skip> {
    run_case(User::Current, "redis")
}

pub fn etcd() -> Result<(), Skip> {
    run_case(User::Current, "etcd")
}

fn run_case(user: User, case: &str) -> Result<(), Skip> {
    let directory = open_directory();
    let path = directory.path().to_str().expect("a UTF-8 path");
    let (status, text) = Scenario::new(user, "disk", &[case, path]).finish()?;
    assert!(status.success(), "{status}\n{text}");
    print!("{text}");
    Ok(())
}

/// Creates a world-writable directory on a real file system.
fn open_directory() -> TempDir {
    let directory = tempfile::Builder::new().prefix("stormglass-test-").tempdir_in("/tmp");
    let directory = directory.expect("a temporary directory");
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o777)).expect("chmod");
    directory
}

/// An unprivileged user needs only access to `/dev/fuse`, and gets a remedy without it.
pub fn as_a_user() -> Result<(), Skip> {
    run_case(User::Unprivileged, "refused")?;
    let directory = open_directory();
    let device = directory.path().join("fuse");
    let mode = Mode::from_bits_truncate(0o666);
    mknod(&device, SFlag::S_IFCHR, mode, makedev(10, 229))
        .map_err(|error| Skip(format!("creating a device node requires root: {error}")))?;
    fs::set_permissions(&device, fs::Permissions::from_mode(0o666)).expect("chmod");
    let path = directory.path().to_str().expect("a UTF-8 path");
    let (status, text) = Scenario::new(User::Unprivileged, "disk", &["with-device", path]).finish()?;
    assert!(status.success(), "{status}\n{text}");
    Ok(())
}

/// Kills the controller while one of its threads and another process are blocked on a hung disk.
pub fn death() -> Result<(), Skip> {
    kill_during("hang")
}

/// Kills the controller while the kernel waits to invalidate pages that are being read.
pub fn death_during_invalidation() -> Result<(), Skip> {
    (0..KILL_ROUNDS).try_for_each(|_| kill_during("invalidate"))
}

fn kill_during(case: &str) -> Result<(), Skip> {
    let directory = open_directory();
    let path = directory.path().to_str().expect("a UTF-8 path");
    let mut running = Scenario::new(User::Current, "disk", &[case, path]).start();
    let mut line = String::new();
    let mut stdout = BufReader::new(running.child.stdout.take().expect("a pipe"));
    stdout.read_line(&mut line).expect("text");
    if line != "ready\n" {
        let (status, text) = running.finish().map_err(|_| Skip(line.trim().to_owned()))?;
        panic!("{status}: {line}{text}");
    }
    let stub = Pid::from_raw(running.child.id() as i32);
    kill(stub, Signal::SIGKILL).expect("the signal is sent");
    // The pipe reaches EOF once all processes in the sandbox have exited.
    let (ended, end) = std::sync::mpsc::channel();
    std::thread::spawn(move || ended.send(stdout.read_to_end(&mut Vec::new())));
    end.recv_timeout(EXIT_TIMEOUT).expect("no process is still blocked on the disk").expect("a pipe");
    let (status, _) = running.finish()?;
    assert!(!status.success());
    let left = fs::read_to_string(directory.path().join("data/file")).expect("what was written");
    assert_eq!(left, "as the node saw it");
    Ok(())
}

/// Repeatedly invalidates a file's cached pages while other processes read it.
fn invalidate_forever(directory: &Path) {
    let (disk, data) = new_disk(directory);
    fs::write(data.join("file"), "as the node saw it").expect("a file");
    fs::write(data.join("read"), vec![1; 4 << 20]).expect("a file");
    for _ in 0..2 {
        let reads = "while cat \"$0\" > /dev/null; do :; done";
        // The reader runs until the sandbox ends.
        let mut reader = Command::new("sh");
        reader.args(["-c", reads]).arg(data.join("read"));
        std::thread::spawn(move || reader.status());
    }
    let seldom = DiskConditions { read_error: 1e-12, ..DiskConditions::default() };
    while disk.counts().reads < 100 {
        disk.set(&seldom);
    }
    println!("ready");
    loop {
        disk.set(&seldom);
    }
}

/// Runs one test case inside the sandbox.
pub fn run(case: &str, directory: &Path) -> Result<(), Skip> {
    match case {
        "refused" => return refused(directory),
        "real-sequences" => return disk_sequences::run_real(directory),
        "with-device" => bind_device(&directory.join("fuse")),
        _ => {}
    }
    probe().map_err(|error| Skip(error.to_string()))?;
    match case {
        "server" => disk_server::run(directory),
        "conformance" => disk_conformance::run(directory),
        "sequences" => disk_sequences::run_simulated(directory),
        "crash" => disk_crash::run(directory),
        "redis" => return disk_databases::run_redis(directory),
        "etcd" => return disk_databases::run_etcd(directory),
        "hang" => hang(directory),
        "invalidate" => invalidate_forever(directory),
        "faults" | "with-device" => all_faults(directory),
        _ => panic!("unknown case {case:?}"),
    }
    Ok(())
}

fn refused(directory: &Path) -> Result<(), Skip> {
    match Disk::mount(directory, 1) {
        Ok(_) => Err(Skip("/dev/fuse is already accessible to all users".to_owned())),
        Err(error @ DiskError::Device(_)) => {
            assert!(error.to_string().contains("`chmod 666 /dev/fuse`"), "{error}");
            Ok(())
        }
        Err(error) => panic!("expected an error about /dev/fuse: {error}"),
    }
}

fn bind_device(device: &Path) {
    let none = None::<&str>;
    mount(Some(device), "/dev/fuse", none, MsFlags::MS_BIND, none).expect("a bind mount");
}

fn hang(directory: &Path) {
    let (disk, data) = new_disk(directory);
    fs::write(data.join("file"), "as the node saw it").expect("a file");
    fs::write(data.join("other"), "of a program").expect("a file");
    disk.set(&DiskConditions { fsync_hangs: true, ..DiskConditions::default() });
    let mut program = fsync_in_another_process(&data.join("other"));
    let file = File::open(data.join("file")).expect("the file");
    std::thread::spawn(move || file.sync_all());
    wait_until(EXIT_TIMEOUT, || (disk.counts().delayed_fsyncs == 2).then_some(())).expect("both wait");
    println!("ready");
    // This blocks until the sandbox is killed.
    let _ = program.wait();
}

fn new_disk(directory: &Path) -> (Disk, std::path::PathBuf) {
    let data = directory.join("data");
    fs::create_dir_all(&data).expect("a directory");
    (Disk::mount(&data, 1).expect("a disk"), data)
}

fn all_faults(directory: &Path) {
    let (disk, data) = new_disk(directory);
    each_fault_is_observed(&disk);
    failed_fsync_discards_data(&disk, &data);
    full_disk_allows_overwrites(&disk, &data);
    full_disk_allows_writes_to_preallocated_space(&disk, &data);
    fsync_of_a_change_makes_names_durable(&disk, &data);
    flipped_bit_is_not_stored(&disk, &data);
    hung_fsync_returns_only_on_kill_or_heal(&disk, &data);
    observe_works_while_directory_fsync_hangs(&disk, &data);
    files_are_damaged_at_rest(&disk, &data);
    rollback_restores_the_snapshot(&disk, &data);
    descriptor_count_is_bounded(&disk, &data);
    open_files_fail_after_power_failure(&disk, &data);
    disk.wipe().expect("an empty directory");
    assert_eq!(fs::read_dir(&data).expect("a directory").count(), 0);
}

fn each_fault_is_observed(disk: &Disk) {
    let good = DiskConditions::default();
    let faults = [
        DiskConditions { read_error: 0.9, ..good },
        DiskConditions { write_error: 0.9, ..good },
        DiskConditions { flip_on_read: 0.9, ..good },
        DiskConditions { full: true, ..good },
        DiskConditions { fsync_error: FsyncError::Once, ..good },
        DiskConditions { fsync_error: FsyncError::Always, ..good },
        DiskConditions { fsync_delay_ms: 20, ..good },
        DiskConditions { fsync_delay_ms: 60_000, ..good },
        DiskConditions { fsync_hangs: true, ..good },
        DiskConditions {
            read_error: 1.0,
            write_error: 1.0,
            fsync_error: FsyncError::Always,
            full: true,
            ..good
        },
    ];
    for fault in faults {
        let observe = |expected| disk.observe(expected).expect("an observation");
        disk.set(&fault);
        let seen = observe(&fault);
        assert!(seen.holds(), "{seen:?}");
        if fault.fsync_hangs {
            assert_eq!(seen.fsyncs, [FsyncSeen::Waits]);
        } else if fault.fsync_delay_ms == 0 {
            // Delays are excluded, because a healthy disk can also be slow.
            let denied = observe(&good);
            assert!(!denied.holds(), "{denied:?}");
        }
        disk.set(&good);
        let healed = observe(&good);
        assert!(healed.holds(), "{healed:?}");
    }
    assert_eq!(disk.counts(), Default::default(), "probes are not counted");
}

fn failed_fsync_discards_data(disk: &Disk, data: &Path) {
    let path = data.join("fsyncgate");
    fs::write(&path, "old data").expect("a file");
    let file = OpenOptions::new().read(true).write(true).open(&path).expect("the file");
    file.sync_all().expect("fsync succeeds");
    disk.set(&DiskConditions { fsync_error: FsyncError::Once, ..DiskConditions::default() });
    file.write_all_at(b"new data, and more", 0).expect("a write");
    assert_eq!(fs::read(&path).expect("the file"), b"new data, and more");
    assert_eq!(file.sync_all().expect_err("the first fsync fails").raw_os_error(), Some(libc::EIO));
    file.sync_all().expect("the second fsync succeeds");
    assert_eq!(fs::read(&path).expect("the file"), b"old data\0\0\0\0\0\0\0\0\0\0");
    disk.set(&DiskConditions::default());
}

fn full_disk_allows_overwrites(disk: &Disk, data: &Path) {
    let path = data.join("full");
    fs::write(&path, "something").expect("a file");
    disk.set(&DiskConditions { full: true, ..DiskConditions::default() });
    let file = OpenOptions::new().write(true).open(&path).expect("the file");
    file.write_all_at(b"SOME", 0).expect("overwriting needs no space");
    let refused = [
        file.write_all_at(b"more", 9),
        File::create(data.join("new")).map(drop),
        fs::create_dir(data.join("d")),
    ];
    assert!(
        refused.iter().all(|refused| matches!(refused, Err(e) if e.kind() == ErrorKind::StorageFull)),
        "{refused:?}"
    );
    assert_eq!(nix::sys::statvfs::statvfs(data).expect("the disk").blocks_available(), 0);
    fs::remove_file(&path).expect("removing needs no space");
    assert_eq!(disk.counts().without_room, 3);
    disk.set(&DiskConditions::default());
}

/// etcd preallocates its log so that it can write to a full disk. RocksDB preallocates past the end.
fn full_disk_allows_writes_to_preallocated_space(disk: &Disk, data: &Path) {
    let path = data.join("given");
    let file = File::create(&path).expect("a file");
    fallocate(&file, FallocateFlags::empty(), 0, 64 << 10).expect("free space");
    fallocate(&file, FallocateFlags::FALLOC_FL_KEEP_SIZE, 64 << 10, 4096).expect("space past the end");
    file.sync_all().expect("fsync succeeds");
    file.write_all_at(b"lost", 20_000).expect("a write");
    let full = DiskConditions { full: true, ..DiskConditions::default() };
    disk.set(&full);
    file.write_all_at(b"log", 10_000).expect("preallocated space");
    file.write_all_at(b"log", 64 << 10).expect("preallocated space");
    let refused = file.write_all_at(b"log", 68 << 10).expect_err("beyond the preallocated space");
    assert_eq!(refused.kind(), ErrorKind::StorageFull);

    disk.power_failure(PowerFailure::LoseUnsynced).expect("a power failure");
    let file = OpenOptions::new().write(true).open(&path).expect("the file");
    file.write_all_at(b"found", 20_000).expect("preallocation survives a power failure");
    disk.set(&DiskConditions::default());
}

fn fsync_of_a_change_makes_names_durable(disk: &Disk, data: &Path) {
    let read = |name: &str| fs::read_to_string(data.join(name)).ok();
    let lose = || disk.power_failure(PowerFailure::LoseUnsynced).expect("a power failure");
    let write = |name: &str, text: &str| {
        let mut file = File::create(data.join(name)).expect("a file");
        file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).expect("fsync succeeds");
        file
    };
    let rename = |from: &str, to: &str| fs::rename(data.join(from), data.join(to)).expect("a rename");

    // ZooKeeper renames a file over the old one without syncing the directory, then syncs its log.
    write("epoch", "1");
    write("epoch.tmp", "2");
    rename("epoch.tmp", "epoch");
    write("log", "more");
    lose();
    assert_eq!(read("epoch").as_deref(), Some("2"));

    // The fsyncs of a probe must not make the server's changes durable.
    write("looked-at", "1");
    fs::write(data.join("looked-at.tmp"), "2").expect("a file");
    rename("looked-at.tmp", "looked-at");
    assert!(disk.observe(&DiskConditions::default()).expect("an observation").holds());
    lose();
    assert_eq!(read("looked-at").as_deref(), Some("1"));

    // RocksDB syncs the renamed directory rather than its parent.
    fs::create_dir(data.join("checkpoint.tmp")).expect("a directory");
    write("checkpoint.tmp/CURRENT", "1");
    rename("checkpoint.tmp", "checkpoint");
    File::open(data.join("checkpoint"))
        .and_then(|create_network| create_network.sync_all())
        .expect("fsync succeeds");
    lose();
    assert_eq!(read("checkpoint/CURRENT").as_deref(), Some("1"));

    // PostgreSQL used to recycle a WAL segment by renaming it, and then called only fdatasync.
    let old = write("1.segment", "old");
    rename("1.segment", "2.segment");
    old.write_all_at(b"new", 0).and_then(|()| old.sync_data()).expect("fsync succeeds");
    lose();
    assert_eq!([read("1.segment").as_deref(), read("2.segment").as_deref()], [Some("new"), None]);
}

fn flipped_bit_is_not_stored(disk: &Disk, data: &Path) {
    let path = data.join("flipped");
    fs::write(&path, [0; 4096]).expect("a file");
    // Keep the file open, so that only the fault invalidates its cached pages.
    let file = File::open(&path).expect("the file");
    let ones = || {
        let mut bytes = [0; 4096];
        file.read_exact_at(&mut bytes, 0).expect("the file");
        bytes.iter().map(|byte| byte.count_ones()).sum::<u32>()
    };
    assert_eq!(ones(), 0);
    disk.set(&DiskConditions { flip_on_read: 1.0, ..DiskConditions::default() });
    assert_eq!(ones(), 1);
    disk.set(&DiskConditions::default());
    assert_eq!(ones(), 0);
}

fn hung_fsync_returns_only_on_kill_or_heal(disk: &Disk, data: &Path) {
    let paths = ["killed", "patient"].map(|name| data.join(name));
    let before = disk.counts().delayed_fsyncs;
    paths.iter().for_each(|path| fs::write(path, "something").expect("a file"));
    disk.set(&DiskConditions { fsync_hangs: true, ..DiskConditions::default() });
    let [mut killed, mut survivor] = paths.each_ref().map(|path| fsync_in_another_process(path));
    let both_wait = || (disk.counts().delayed_fsyncs == before + 2).then_some(());
    wait_until(EXIT_TIMEOUT, both_wait).expect("two blocked fsyncs");
    fs::write(data.join("other"), "goes on").expect("others need not wait");
    assert_eq!(fs::read(&paths[0]).expect("the file"), b"something");

    killed.kill().expect("a child process");
    end_of(&mut killed);
    assert_eq!(survivor.try_wait().expect("a child process"), None);
    disk.set(&DiskConditions::default());
    assert!(end_of(&mut survivor).success(), "it returns when the fault ends");
}

/// The kernel blocks lookups in a directory while it is being synced.
fn observe_works_while_directory_fsync_hangs(disk: &Disk, data: &Path) {
    let before = disk.counts().delayed_fsyncs;
    let hangs = DiskConditions { fsync_hangs: true, ..DiskConditions::default() };
    disk.set(&hangs);
    let mut waiting = fsync_in_another_process(data);
    let waits = || (disk.counts().delayed_fsyncs == before + 1).then_some(());
    wait_until(EXIT_TIMEOUT, waits).expect("an fsync that waits");
    let seen = disk.observe(&hangs).expect("an observation");
    assert!(seen.holds(), "{seen:?}");
    disk.set(&DiskConditions::default());
    assert!(end_of(&mut waiting).success());
}

fn fsync_in_another_process(path: &Path) -> Child {
    Command::new("sync").arg(path).spawn().expect("sync of the core utilities")
}

fn end_of(child: &mut Child) -> ExitStatus {
    wait_until(EXIT_TIMEOUT, || child.try_wait().expect("a child process")).expect("it ends")
}

fn files_are_damaged_at_rest(disk: &Disk, data: &Path) {
    fs::create_dir(data.join("wal")).expect("a directory");
    for name in ["wal/1.log", "wal/2.log", "other"] {
        fs::write(data.join(name), [0; 100]).expect("a file");
    }
    let logs = || "**/*.log".to_owned();
    let damaged = disk.damage(&Damage::Flip { files: logs(), bits: 3 }).expect("damage");
    assert_eq!((damaged.files.len(), damaged.flipped_bits), (2, 6));
    let ones =
        |name| fs::read(data.join(name)).expect("a file").iter().map(|byte| byte.count_ones()).sum::<u32>();
    assert_eq!([ones("wal/1.log"), ones("wal/2.log"), ones("other")], [3, 3, 0]);

    let damaged = disk.damage(&Damage::Truncate { files: "wal/1*".to_owned(), bytes: 10 }).expect("damage");
    let length = |name| fs::metadata(data.join(name)).expect("a file").len();
    assert_eq!(length("wal/1.log"), 100 - damaged.cut_bytes);
    assert!((90..100).contains(&length("wal/1.log")));
    assert_eq!(length("wal/2.log"), 100);

    let nothing = disk.damage(&Damage::Flip { files: "*.log".to_owned(), bits: 1 }).expect("no damage");
    assert_eq!(nothing.files.len(), 0, "`*` does not match across directories");
    let no_glob = disk.damage(&Damage::Flip { files: "a**".to_owned(), bits: 1 });
    assert!(matches!(no_glob, Err(DiskError::Glob { .. })), "{no_glob:?}");
}

fn rollback_restores_the_snapshot(disk: &Disk, data: &Path) {
    let restore = |files: &str| disk.damage(&Damage::Restore { files: files.to_owned() });
    assert!(matches!(restore("**"), Err(DiskError::NoCopy)));
    disk.wipe().expect("an empty directory");
    fs::create_dir_all(data.join("snap/empty")).expect("directories");
    fs::write(data.join("snap/db"), "then").expect("a file");
    fs::write(data.join("log"), "then").expect("a file");
    disk.keep_copy().expect("a copy");
    for name in ["snap/db", "log", "snap/new"] {
        fs::write(data.join(name), "now").expect("a file");
    }
    fs::remove_dir(data.join("snap/empty")).expect("a directory");
    let read = |name| fs::read_to_string(data.join(name)).ok();

    assert_eq!(restore("snap/*").expect("a rollback").files.len(), 2);
    assert_eq!(
        [read("snap/db"), read("snap/new"), read("log")],
        [Some("then".into()), None, Some("now".into())]
    );
    assert!(data.join("snap/empty").is_dir());
    restore("**").expect("the copy is still there");
    assert_eq!(read("log").as_deref(), Some("then"));
}

fn open_files_fail_after_power_failure(disk: &Disk, data: &Path) {
    let mut open = File::create(data.join("open")).expect("a file");
    open.write_all(b"lost").expect("a write");
    let lost = disk.power_failure(PowerFailure::LoseUnsynced).expect("a power failure");
    assert_eq!((lost.files, lost.bytes, lost.names), (1, 4, 1), "{lost:?}");
    assert_eq!(lost.examples, [Path::new("open")]);
    let error = open.write_all(b"more").expect_err("the disk is gone");
    assert_eq!(error.raw_os_error(), Some(libc::EIO));
    assert!(!data.join("open").exists());
    fs::write(data.join("open"), "anew").expect("the disk is remounted");
}

/// The kernel caches inodes until memory runs low, and each cached inode costs the disk a descriptor.
fn descriptor_count_is_bounded(disk: &Disk, data: &Path) {
    const FILES: usize = 8000;
    const FEW: usize = 4096;
    let before = disk.counts().written_back;
    let directory = data.join("many");
    fs::create_dir(&directory).expect("a directory");
    (0..FILES).for_each(|file| fs::write(directory.join(file.to_string()), "lost").expect("a file"));
    wait_until(EXIT_TIMEOUT, || (most_descriptors() < FEW).then_some(()))
        .unwrap_or_else(|| panic!("{} descriptors for {FILES} files", most_descriptors()));

    let lost = disk.power_failure(PowerFailure::LoseUnsynced).expect("a power failure").files;
    assert!(lost >= 2048, "only {lost} files were lost, although closing does not make them durable");
    assert_eq!(lost as u64 + disk.counts().written_back - before, FILES as u64);

    let few = libc::rlimit { rlim_cur: FEW as u64, rlim_max: FILES as u64 };
    // SAFETY: `few` is valid for reads.
    assert_eq!(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &few) }, 0);
    disk.keep_copy().expect("a copy of more files than may be open");
    disk.wipe().expect("an empty directory");
}

/// Returns the size of the largest descriptor table of any thread. A disk's threads have their own.
fn most_descriptors() -> usize {
    let threads = fs::read_dir("/proc/self/task").expect("the list of threads");
    let open =
        threads.flatten().filter_map(|thread| Some(fs::read_dir(thread.path().join("fd")).ok()?.count()));
    open.max().expect("at least this thread")
}
