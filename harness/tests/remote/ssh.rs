//! Tests the SSH backend and its setup errors.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use harness::backend::ssh::{SshError, SshHost, SshNode, SshOptions, create};
use harness::backend::{Environment, LinkError};
use harness::net::Partition;
use harness::nodes::{Answer, Cluster, Task};
use nix::mount::{MsFlags, mount, umount};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use targets::{ProcessSpec, Program, TargetOptions};

use crate::Skip;
use crate::machines::{processes, runtime, wait_until};
use crate::sshd::{PASSPHRASE, PASSWORD, Servers};

const NAMES: [&str; 3] = ["n1", "n2", "n3"];
/// The first argument when the binary runs as a controller for a test to kill.
pub const CONTROLLER: &str = "--controller";

/// Creates an environment on the given hosts.
pub async fn make(
    servers: &Servers,
    hosts: &[SshHost],
    options: &SshOptions,
) -> Result<Environment, SshError> {
    let dirs: Vec<PathBuf> = NAMES.iter().map(|name| servers.dir().join("here").join(name)).collect();
    let nodes: Vec<SshNode<'_>> = std::iter::zip(NAMES, hosts)
        .zip(&dirs)
        .map(|((name, host), dir)| SshNode { name, host, dir })
        .collect();
    create(&nodes, options, &servers.machines.on_crash()).await
}

/// Returns the error message for a host whose setup must fail.
#[track_caller]
fn setup_error(servers: &Servers, host: &SshHost, options: &SshOptions) -> String {
    let error = runtime().block_on(make(servers, std::slice::from_ref(host), options)).err();
    let text = error.expect("a setup error").to_string();
    assert!(text.contains(&host.to_string()), "{text}");
    text
}

/// Returns the default installation directory of the user `name`.
pub fn install_dir(servers: &Servers, name: &str) -> PathBuf {
    servers.dir().join("home").join(name).join(".cache/stormglass")
}

/// Lists the remaining node directories, ignoring the cached binary.
pub fn node_dirs(folder: &Path) -> Vec<PathBuf> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
}

pub fn cluster() -> Result<(), Skip> {
    let servers = Servers::start(NAMES.len())?;
    let hosts = [0, 1, 2].map(|machine| servers.host(machine, "root"));
    let runtime = runtime();
    runtime.block_on(async {
        let environment = make(&servers, &hosts, &servers.options()).await.expect("an environment");
        let target = targets::all().into_iter().find(|target| target.name() == "raft-kv").expect("raft-kv");
        let cluster = Cluster::new(target, TargetOptions::default(), environment.seats);
        cluster.deploy().await.expect("a cluster that serves");
        // The second partition cuts off the controller, whose SSH connection must survive.
        for partition in ["n1:n2,n3;n2:n1;n3:n1", "n2:clients;clients:n2"] {
            let check =
                environment.links.impose(&partition.parse::<Partition>().unwrap()).await.expect(partition);
            assert!(check.holds, "{partition}: {}", check.evidence);
        }
        assert!(environment.links.impose(&Partition::default()).await.expect("a healed network").holds);
        for task in [Task::Pause, Task::Resume, Task::Kill] {
            let answer = cluster.perform("n3", task.clone()).await.expect("a node that answers");
            assert!(matches!(answer, Answer::Done(_)), "{task:?}: {answer:?}");
        }
        cluster.start("n3").await.expect("a server that comes back");
        cluster.teardown().await;
        environment.keeper.close().await.expect("clean hosts");
    });
    assert!(node_dirs(&install_dir(&servers, "root")).is_empty());
    assert!(processes("stormglass agent").is_empty());
    for name in NAMES {
        assert!(
            servers.dir().join("here").join(name).join("server.log").metadata().expect("a log").size() > 0
        );
    }
    // The three hosts share a home directory, and so one copy of the binary.
    assert_eq!(install_dir(&servers, "root").read_dir().expect("the directory").count(), 1);
    Ok(())
}

pub fn authentication() -> Result<(), Skip> {
    let mut servers = Servers::start(2)?;
    let (root, guest) = (servers.host(0, "root"), servers.host(1, "guest"));
    let known = servers.options();

    let file = servers.dir().join("nobody");
    let strict = SshOptions { known_hosts: Some(file.clone()), ..known.clone() };
    let text = setup_error(&servers, &root, &strict);
    assert!(text.contains("unknown") && text.contains("SHA256:") && text.contains("ssh-keyscan"), "{text}");
    let trusting = SshOptions { accept_new: true, ..strict.clone() };
    connect_and_close(&servers, &root, &trusting, false);
    connect_and_close(&servers, &root, &strict, false);

    servers.make_key("host0", "");
    servers.serve(0);
    let text = setup_error(&servers, &root, &trusting);
    assert!(text.contains("has changed") && text.contains("ssh-keygen -f"), "{text}");
    let known = SshOptions { known_hosts: servers.options().known_hosts, ..known };

    let with_key = |name: &str| SshOptions { identities: vec![servers.dir().join(name)], ..known.clone() };
    let text = setup_error(&servers, &root, &with_key("stranger"));
    assert!(text.contains("as `root`: tried") && text.contains("stranger"), "{text}");
    assert!(text.contains("the server accepts publickey"), "{text}");
    // The passphrase and the password are in the environment.
    connect_and_close(&servers, &root, &with_key("locked"), false);
    connect_and_close(&servers, &guest, &with_key("stranger"), false);
    // There are more keys than the server allows attempts.
    let many = vec![servers.dir().join("stranger"); 7];
    connect_and_close(&servers, &guest, &SshOptions { identities: many, ..known.clone() }, false);

    let elsewhere = "root@127.0.0.1:9".parse().unwrap();
    assert!(setup_error(&servers, &elsewhere, &known).contains("cannot be reached"));
    Ok(())
}

/// Sets up one host, tries a partition and tears down. If `cuts` is true, the partition must be
/// supported.
fn connect_and_close(servers: &Servers, host: &SshHost, options: &SshOptions, cuts: bool) {
    runtime().block_on(async {
        let environment = make(servers, std::slice::from_ref(host), options).await.expect("an environment");
        let cut = environment.links.impose(&"n1:clients".parse().unwrap()).await;
        match cut {
            Ok(check) => assert!(check.holds, "{}", check.evidence),
            Err(LinkError::Cannot(reason)) if !cuts => assert!(reason.contains("needs root"), "{reason}"),
            Err(error) => panic!("{error:?}"),
        }
        environment.keeper.close().await.expect("a clean host");
    });
}

pub fn unusable_hosts() -> Result<(), Skip> {
    let servers = Servers::start(2)?;
    let guest = servers.host(1, "guest");
    let options = servers.options();
    let text = setup_error(&servers, &guest, &SshOptions { sudo: true, ..options.clone() });
    assert!(text.contains("`sudo -n` failed") && text.contains("sudo"), "{text}");

    let small = servers.dir().join("small");
    std::fs::create_dir(&small).expect("a directory");
    mount(Some("tmpfs"), &small, Some("tmpfs"), MsFlags::empty(), Some("size=1m,mode=777"))
        .expect("a small disk");
    let folder = Some(small.display().to_string());
    let text = setup_error(&servers, &guest, &SshOptions { folder, ..options.clone() });
    assert!(text.contains("MB left in") && text.contains("--remote-dir"), "{text}");
    let none = None::<&str>;
    mount(none, &small, none, MsFlags::MS_REMOUNT | MsFlags::MS_NOEXEC, none).expect("a remount");
    let folder = Some(small.display().to_string());
    let text = setup_error(&servers, &guest, &SshOptions { folder, ..options.clone() });
    assert!(text.contains("`noexec`") && text.contains("--remote-dir"), "{text}");
    umount(&small).expect("a mount");

    let folder = Some("/proc/nowhere".to_owned());
    let text = setup_error(&servers, &guest, &SshOptions { folder, ..options.clone() });
    assert!(text.contains("installing on") && text.contains("nothing was started"), "{text}");

    let script = servers.dir().join("no-agent");
    std::fs::write(&script, "#!/bin/sh\necho hello; echo GLIBC_9.99 not found >&2; exit 3\n")
        .expect("a file");
    let text = setup_error(&servers, &guest, &SshOptions { program: Some(script), ..options });
    for output in ["the agent did not start", "hello", "GLIBC_9.99 not found", "exit code 3"] {
        assert!(text.contains(output), "{text}");
    }
    Ok(())
}

/// The agent and the built-in servers that it starts can both run with uploaded libraries.
pub fn bundled_libraries() -> Result<(), Skip> {
    let servers = Servers::start(1)?;
    let options = SshOptions { libraries: true, ..servers.options() };
    for _ in 0..2 {
        runtime().block_on(async {
            let environment =
                make(&servers, &[servers.host(0, "root")], &options).await.expect("an environment");
            let node = &environment.seats[0].node;
            let version = ProcessSpec::new(Program::Own, vec!["--version".to_owned()]);
            node.perform(Task::Start(version)).await.expect("a program that starts");
            let mut output = String::new();
            for _ in 0..1000 {
                if let Answer::Done(tail) = node.perform(Task::LogTail).await.expect("a log") {
                    output = tail.as_str().unwrap_or_default().to_owned();
                }
                if output.contains("stormglass ") {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            assert!(output.contains("stormglass "), "{output}");
            environment.keeper.close().await.expect("a clean host");
        });
    }
    let there = install_dir(&servers, "root");
    let kept = std::fs::read_dir(&there).expect("the directory").flatten().map(|entry| entry.file_name());
    let kept: Vec<String> = kept.map(|name| name.to_string_lossy().into_owned()).collect();
    assert!(kept.len() == 2 && kept.iter().any(|name| name.ends_with(".libraries")), "{kept:?}");
    Ok(())
}

/// The connection breaks during the upload.
pub fn broken_installation() -> Result<(), Skip> {
    let servers = Servers::start(1)?;
    let (host, mut options) = (servers.host(0, "root"), servers.options());
    // The file is large enough for the test to interrupt its upload.
    let program = servers.dir().join("long");
    let mut incompressible = vec![0; 1 << 20];
    rand::fill(&mut incompressible[..]);
    std::fs::write(&program, incompressible.repeat(64)).expect("a file");
    options.program = Some(program);
    let folder = install_dir(&servers, "root");
    let parts = || {
        let entries = folder.read_dir().into_iter().flatten().flatten();
        entries.filter(|entry| entry.file_name().to_string_lossy().ends_with(".part")).count()
    };
    let text = std::thread::scope(|scope| {
        let refused = scope.spawn(|| setup_error(&servers, &host, &options));
        wait_until("a partial upload", || parts() > 0);
        for session in processes("sshd: root") {
            let _ = kill(Pid::from_raw(session), Signal::SIGKILL);
        }
        refused.join().expect("a setup error")
    });
    assert!(text.contains("installing on") && text.contains("the connection broke"), "{text}");
    assert!(text.contains("nothing was started") && text.contains(".part"), "{text}");
    wait_until("the partial upload is removed", || parts() == 0);
    assert_eq!(folder.read_dir().expect("the directory").count(), 0);
    Ok(())
}

/// A binary is uploaded again if the disk has lost its end.
pub fn truncated_binary() -> Result<(), Skip> {
    let servers = Servers::start(1)?;
    let (host, options) = (servers.host(0, "root"), servers.options());
    connect_and_close(&servers, &host, &options, true);
    let mut programs = install_dir(&servers, "root").read_dir().expect("the directory");
    let program = programs.next().expect("a program").expect("a file").path();
    let length = program.metadata().expect("a file").size();
    // Replace the file by renaming, because exiting agents may still be executing it.
    let half = program.with_extension("half");
    let bytes = std::fs::read(&program).expect("the program");
    std::fs::write(&half, &bytes[..1000]).expect("a file");
    std::fs::set_permissions(&half, program.metadata().expect("a file").permissions()).expect("its mode");
    std::fs::rename(&half, &program).expect("a rename");
    connect_and_close(&servers, &host, &options, true);
    assert_eq!(program.metadata().expect("a file").size(), length);
    Ok(())
}

/// Kills the controller, once with a working network and once during a partition.
pub fn killed_controller() -> Result<(), Skip> {
    let servers = Servers::start(1)?;
    let options = servers.options();
    let network = &servers.machines.network;
    for cut in [false, true] {
        let mut controller = Command::new(std::env::current_exe().expect("the test process"))
            .arg(CONTROLLER)
            .arg(servers.host(0, "root").to_string())
            .args([options.known_hosts.as_ref().expect("a file"), &options.identities[0]])
            .arg(options.program.as_ref().expect("a program"))
            .stdout(Stdio::piped())
            .spawn()
            .expect("a controller");
        let mut word = [0; 6];
        let output = controller.stdout.as_mut().expect("a pipe");
        std::io::Read::read_exact(output, &mut word).expect("an environment");
        assert!(
            !processes("sleep 61234").is_empty() && !node_dirs(&install_dir(&servers, "root")).is_empty()
        );
        if cut {
            // The agent cannot see the connection close and must rely on its lease.
            network.set_partition(&Partition::between(&["clients"], &["n1"])).expect("a cut");
        }
        controller.kill().expect("a controller");
        controller.wait().expect("a child process");
        wait_until("the server is gone", || processes("sleep 61234").is_empty());
        wait_until("the directory is gone", || node_dirs(&install_dir(&servers, "root")).is_empty());
        wait_until("the agent is gone", || processes("stormglass agent").is_empty());
    }
    Ok(())
}

/// Runs as a controller with one host and one server until it is killed.
pub fn control(arguments: &[String]) {
    let [host, known_hosts, identity, program] = arguments else { panic!("four arguments") };
    let options = SshOptions {
        known_hosts: Some(known_hosts.into()),
        identities: vec![identity.into()],
        program: Some(program.into()),
        lease: Duration::from_secs(1),
        ..SshOptions::default()
    };
    let host = host.parse().expect("a host");
    runtime().block_on(async {
        let nodes = [SshNode { name: "n1", host: &host, dir: Path::new("/nowhere") }];
        let on_crash: harness::nodes::OnCrash = std::sync::Arc::new(|_, _, _| {});
        let environment = create(&nodes, &options, &on_crash).await.expect("an environment");
        let sleep = ProcessSpec::new(Program::Path("/bin/sleep".into()), vec!["61234".to_owned()]);
        environment.seats[0].node.perform(Task::Start(sleep)).await.expect("a server");
        println!("ready");
        std::future::pending::<()>().await;
    });
}

/// Sets the password and passphrase variables. This must be called before any thread is spawned.
pub fn set_secrets() {
    for (name, value) in [("STORMGLASS_SSH_PASSWORD", PASSWORD), ("STORMGLASS_SSH_PASSPHRASE", PASSPHRASE)] {
        // SAFETY: there is only one thread, so nothing reads the environment concurrently.
        unsafe { std::env::set_var(name, value) };
    }
}
