//! Tests certificates and ssh-agent against a real `sshd`, through `~/.ssh/config` and the binary.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::Skip;
use crate::hosts::output_of;
use crate::machines::wait_until;
use crate::sshd::Servers;

const REFUSED: i32 = 255;

/// One host, which is `db1` in the configuration, and a user who logs in to it.
struct Login {
    servers: Servers,
    agent: Option<Child>,
}

impl Login {
    fn new() -> Result<Self, Skip> {
        let servers = Servers::start(1)?;
        // This writes `known_hosts` with the host's plain key.
        servers.options();
        fs::create_dir(servers.dir().join(".ssh")).unwrap();
        // Uploading the real binary would take longer than all logins together.
        let small = servers.dir().join("small");
        fs::write(&small, "#!/bin/sh\necho '{\"stormglass\": 1}'\n").unwrap();
        fs::set_permissions(&small, PermissionsExt::from_mode(0o755)).unwrap();
        for authority in ["ca", "foreign"] {
            servers.make_key(authority, "");
        }
        Ok(Login { servers, agent: None })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.servers.dir().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    /// Runs one of OpenSSH's tools in the directory with the keys.
    #[track_caller]
    fn tool(&self, line: &str) {
        let mut words = line.split(' ');
        let mut command = Command::new(words.next().unwrap());
        command.args(words).current_dir(self.servers.dir()).env("SSH_AUTH_SOCK", self.path("agent"));
        output_of(&mut command, 0);
    }

    /// Starts an agent with `strangers` keys that the host does not accept, followed by `last`.
    fn start_agent(&mut self, strangers: usize, last: &str) {
        let mut command = Command::new("ssh-agent");
        command.args(["-D", "-a"]).arg(self.path("agent")).stdout(Stdio::null());
        self.agent = Some(command.spawn().expect("ssh-agent, which comes with sshd"));
        wait_until("an agent", || std::os::unix::net::UnixStream::connect(self.path("agent")).is_ok());
        for number in 0..strangers {
            self.servers.make_key(&format!("stranger{number}"), "");
            self.tool(&format!("ssh-add stranger{number}"));
        }
        self.tool(&format!("ssh-add {last}"));
    }

    /// Returns a command that logs in with these `settings`, in which `DIR` is the directory with the keys.
    fn command(&self, settings: &str) -> Command {
        let address = self.servers.machines.network.node(0).ctl_addr();
        let config = format!(
            "Host db1\nHostName {address}\nUser root\nUserKnownHostsFile DIR/known_hosts\n{settings}\n"
        );
        self.write(".ssh/config", &config.replace("DIR", self.servers.dir().to_str().unwrap()));
        let mut command = Command::new(self.path("stormglass"));
        command.args(["doctor", "--json", "--node", "db1", "--agent-binary", "small"]);
        command.current_dir(self.servers.dir()).env("HOME", self.servers.dir());
        for name in ["SSH_AUTH_SOCK", "STORMGLASS_SSH_PASSWORD", "STORMGLASS_SSH_PASSPHRASE"] {
            command.env_remove(name);
        }
        command
    }

    #[track_caller]
    fn succeeds(&self, settings: &str) {
        output_of(&mut self.command(settings), 0);
    }

    #[track_caller]
    fn fails(&self, settings: &str, reason: &str) {
        let text = output_of(&mut self.command(settings), REFUSED);
        assert!(text.contains(reason), "{text}");
    }

    /// Restarts the server with a certificate that `ssh-keygen` makes with these `arguments`.
    fn certify_host(&mut self, arguments: &str) {
        self.tool(&format!("ssh-keygen -h -I db1 {arguments} host0.pub"));
        self.servers.serve_with(0, &format!("HostCertificate {}", self.path("host0-cert.pub").display()));
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        if let Some(agent) = &mut self.agent {
            let _ = agent.kill();
            let _ = agent.wait();
        }
    }
}

pub fn user_certificate() -> Result<(), Skip> {
    let mut login = Login::new()?;
    let trust = format!("TrustedUserCAKeys {}", login.path("ca.pub").display());
    login.servers.serve_with(0, &trust);
    let with_key = "IdentityFile DIR/stranger";
    for refused in ["-s foreign -n root", "-s ca -n guest", "-s ca -n root -V 20200101:20200102"] {
        login.tool(&format!("ssh-keygen -I me {refused} stranger.pub"));
        login.fails(with_key, "stranger-cert.pub");
    }
    login.tool("ssh-keygen -I me -s ca -n root stranger.pub");
    login.succeeds(with_key);
    output_of(login.command("").args(["--identity", "stranger"]), 0);

    // `ssh-add` takes the certificate along.
    login.start_agent(0, "stranger");
    fs::rename(login.path("stranger-cert.pub"), login.path("elsewhere")).unwrap();
    login.succeeds("IdentityAgent DIR/agent");
    login.fails(with_key, "cannot log in");
    login.succeeds("IdentityFile DIR/stranger\nCertificateFile DIR/elsewhere");
    login.fails("CertificateFile DIR/elsewhere", "its private key was not found");

    // RSA has several signature algorithms, and the server refuses the oldest.
    login.tool("ssh-keygen -q -t rsa -b 2048 -N  -f rsa");
    login.tool("ssh-keygen -I me -s ca -n root rsa.pub");
    login.succeeds("IdentityFile DIR/rsa");
    Ok(())
}

pub fn host_certificate() -> Result<(), Skip> {
    let mut login = Login::new()?;
    let settings = "IdentityFile DIR/id\nHostKeyAlias db1.test";
    let authority = format!("@cert-authority *.test {}", login.read("ca.pub"));
    login.write("known_hosts", &authority);
    login.fails(settings, "unknown host");

    login.certify_host("-s ca -n db0.test,db1.test");
    login.succeeds(settings);
    login.fails("IdentityFile DIR/id\nHostKeyAlias db1.elsewhere", "unknown host");
    for revoked in ["ca.pub", "host0.pub", "host0-cert.pub"] {
        login.write("known_hosts", &format!("{authority}@revoked * {}", login.read(revoked)));
        login.fails(&format!("{settings}\nStrictHostKeyChecking accept-new"), "is revoked");
    }

    login.write("known_hosts", &authority);
    for (arguments, reason) in [
        ("-s ca -n db1.test -V 20200101:20200102", "its certificate has expired"),
        ("-s ca -n db1.test -V +52w:+53w", "its certificate is not valid yet"),
        ("-s ca -n db2.test", "its certificate is for db2.test"),
        ("-s ca -n db1.test -O critical:odd", "its certificate has critical options"),
        ("-s foreign -n db1.test", "no `@cert-authority` line trusts"),
    ] {
        login.certify_host(arguments);
        login.fails(settings, reason);
    }
    // A known key needs no valid certificate.
    login.write("known_hosts", &format!("{authority}db1.test {}", login.read("host0.pub")));
    login.succeeds(settings);
    Ok(())
}

pub fn identity_agent() -> Result<(), Skip> {
    let mut login = Login::new()?;
    login.start_agent(0, "id");
    login.succeeds("IdentityAgent DIR/agent");
    login.fails("IdentityAgent DIR/missing", "ssh-agent at ");
    for (variable, settings, code) in [
        ("SSH_AUTH_SOCK", "", 0),
        ("SSH_AUTH_SOCK", "IdentityAgent SSH_AUTH_SOCK", 0),
        ("SSH_AUTH_SOCK", "IdentityAgent none", REFUSED),
        ("VAULT_SOCKET", "IdentityAgent $VAULT_SOCKET", 0),
    ] {
        output_of(login.command(settings).env(variable, login.path("agent")), code);
    }
    Ok(())
}

pub fn selected_agent_key() -> Result<(), Skip> {
    let mut login = Login::new()?;
    // The server allows six attempts, so trying the keys in turn does not reach the right one.
    login.start_agent(6, "id");
    fs::remove_file(login.path("id")).unwrap();
    let agent = "IdentityAgent DIR/agent";
    login.fails(agent, "cannot log in");
    for selection in
        ["IdentityFile DIR/id.pub", "IdentityFile DIR/id.pub\nIdentitiesOnly yes", "IdentityFile DIR/id"]
    {
        login.succeeds(&format!("{agent}\n{selection}"));
    }
    output_of(login.command(agent).args(["--identity", "id.pub"]), 0);
    let text = output_of(login.command(agent).args(["--identity", "stranger.pub"]), REFUSED);
    assert!(text.contains("add its private key to ssh-agent"), "{text}");

    // Now the right key is the fifth, and is tried unless the configuration excludes it.
    login.tool("ssh-add -d stranger0 stranger1");
    login.succeeds(agent);
    login.fails(&format!("{agent}\nIdentityFile DIR/stranger2.pub\nIdentitiesOnly yes"), "cannot log in");
    Ok(())
}
