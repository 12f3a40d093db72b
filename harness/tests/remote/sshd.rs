//! Runs a real SSH server with test accounts on each simulated machine.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use harness::backend::ssh::{SshHost, SshOptions};
use nix::mount::{MsFlags, mount};

use crate::Skip;
use crate::machines::{Machines, program, wait_until};
use crate::programs::require;

const SSHD: &str = "/usr/sbin/sshd";
/// The password of `guest`, followed by its hash for `/etc/shadow`.
pub const PASSWORD: &str = "sesame";
const HASH: &str =
    "$6$stormglass$/QqOKjqPLvgbjcqU9vf.OeqDhkkb2CEIW82d6OceS5j0vl6RX1/dosXs.jgll9Lgarem78Z1lwK2PAKWufw3a/";
/// The passphrase of the encrypted key.
pub const PASSPHRASE: &str = "open";

/// Machines with an SSH server each.
pub struct Servers {
    pub machines: Machines,
    servers: Vec<Child>,
}

impl Servers {
    /// Starts `count` machines with an SSH server each. Keys, home directories and the user database are
    /// in one temporary directory. The user database is mounted over the real one inside the sandbox.
    pub fn start(count: usize) -> Result<Self, Skip> {
        require(SSHD).map_err(Skip)?;
        if fs::read_to_string("/proc/self/uid_map").is_ok_and(|map| !map.contains("4294967295")) {
            return Err(Skip("sshd needs real root to switch users".to_owned()));
        }
        let mut servers = Servers { machines: Machines::new(count), servers: Vec::new() };
        let dir = servers.dir().to_owned();
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o755)).expect("new permissions");
        fs::create_dir_all("/run/sshd").expect("a directory for sshd");
        servers.make_users();
        strip(&dir.join("stormglass"));
        for name in ["id", "stranger"] {
            servers.make_key(name, "");
        }
        servers.make_key("locked", PASSPHRASE);
        let keys = ["id.pub", "locked.pub"].map(|name| fs::read_to_string(dir.join(name)).expect("a key"));
        fs::write(dir.join("authorized"), keys.concat()).expect("a file");
        for machine in 0..count {
            servers.make_key(&format!("host{machine}"), "");
            servers.serve(machine);
        }
        Ok(servers)
    }

    pub fn dir(&self) -> &Path {
        self.machines.dir.path()
    }

    fn make_users(&self) {
        let dir = self.dir();
        let user = |name: &str, id: u32| {
            let home = dir.join("home").join(name);
            fs::create_dir_all(&home).expect("a home");
            std::os::unix::fs::chown(&home, Some(id), Some(id)).expect("a change of owner");
            format!("{name}:x:{id}:{id}::{}:/bin/sh\n", home.display())
        };
        let users = [user("root", 0), user("guest", 64_321), user("sshd", 64_322)].concat();
        let hashes = format!("root:*:19000::::::\nguest:{HASH}:19000::::::\nsshd:*:19000::::::\n");
        for (file, text) in [("passwd", users), ("shadow", hashes)] {
            fs::write(dir.join(file), text).expect("a file");
            let none = None::<&str>;
            let over = Path::new("/etc").join(file);
            mount(Some(&dir.join(file)), &over, none, MsFlags::MS_BIND, none)
                .expect("a mount in the sandbox");
        }
    }

    pub fn make_key(&self, name: &str, passphrase: &str) -> PathBuf {
        let file = self.dir().join(name);
        let _ = fs::remove_file(&file);
        let made = Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", passphrase, "-f"])
            .arg(&file)
            .stdin(Stdio::null())
            .status();
        assert!(made.expect("ssh-keygen, which comes with sshd").success());
        file
    }

    /// Starts or restarts a machine's server with its current host key.
    pub fn serve(&mut self, machine: usize) {
        self.serve_with(machine, "");
    }

    /// Like [`Self::serve`], with further lines for `sshd_config`.
    pub fn serve_with(&mut self, machine: usize, settings: &str) {
        if let Some(mut old) = (machine < self.servers.len()).then(|| self.servers.remove(machine)) {
            old.kill().expect("a server");
            old.wait().expect("a child process");
        }
        let dir = self.dir().display();
        let config = self.dir().join(format!("sshd{machine}.conf"));
        // The first machine accepts only keys. The others also accept passwords.
        let text = format!(
            "HostKey {dir}/host{machine}\nAuthorizedKeysFile {dir}/authorized\nPermitRootLogin yes\n\
             PasswordAuthentication {}\nUsePAM no\nStrictModes no\nPidFile none\nPrintMotd no\n{settings}\n",
            if machine == 0 { "no" } else { "yes" }
        );
        fs::write(&config, text).expect("a file");
        let mut command = self.machines.command(machine, Path::new(SSHD));
        command.args(["-D", "-e", "-f"]).arg(&config).stdin(Stdio::null());
        let log = fs::File::create(self.dir().join(format!("sshd{machine}.log"))).expect("a file");
        let server = command.stdout(Stdio::null()).stderr(log).spawn().expect("a server");
        self.servers.insert(machine, server);
        let address = (self.machines.network.node(machine).ctl_addr(), 22);
        wait_until("a server that listens", || std::net::TcpStream::connect(address).is_ok());
    }

    /// Returns the `--node` value for a machine.
    pub fn host(&self, machine: usize, user: &str) -> SshHost {
        let node = self.machines.network.node(machine);
        format!("{user}@{},peer={}", node.ctl_addr(), node.peer_addr()).parse().expect("a host")
    }

    /// Returns options that trust all hosts and use an authorized key.
    pub fn options(&self) -> SshOptions {
        let known = self.dir().join("known_hosts");
        let line = |machine| {
            let key = fs::read_to_string(self.dir().join(format!("host{machine}.pub"))).expect("a key");
            format!("{} {key}", self.machines.network.node(machine).ctl_addr())
        };
        fs::write(&known, (0..self.servers.len()).map(line).collect::<String>()).expect("a file");
        SshOptions {
            known_hosts: Some(known),
            identities: vec![self.dir().join("id")],
            program: Some(self.dir().join("stormglass")),
            ..SshOptions::default()
        }
    }
}

/// Copies the binary without its debug information, which is most of its size.
fn strip(copy: &Path) {
    let stripped = Command::new("strip").arg("-o").arg(copy).arg(program()).status();
    if !stripped.is_ok_and(|status| status.success()) {
        fs::copy(program(), copy).expect("a copy");
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.kill();
            let _ = server.wait();
        }
        for file in ["/etc/passwd", "/etc/shadow"] {
            let _ = nix::mount::umount(file);
        }
    }
}
