//! Tests `~/.ssh/config`, hosts that several runs use, and `stormglass clean --node`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::Skip;
use crate::machines::runtime;
use crate::runs::command_for;
use crate::ssh::{install_dir, make};
use crate::sshd::Servers;

#[track_caller]
pub fn output_of(command: &mut Command, code: i32) -> String {
    let output = command.output().expect("the program starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

pub fn user_config() -> Result<(), Skip> {
    let servers = Servers::start(3)?;
    let (dir, program) = (servers.dir().display(), servers.options().program.unwrap());
    let [first, second, third] = [0, 1, 2].map(|machine| servers.machines.network.node(machine).ctl_addr());
    fs::create_dir(servers.dir().join(".ssh")).unwrap();
    let config = format!(
        "Host db1\n HostName {first}\nHost db2\n HostName {second}\n ProxyJump root@jump:22\n\
         Host jump\n HostName {second}\n\
         Host db3\n HostName {third}\n ProxyCommand ssh -F {dir}/.ssh/config -W %h:%p %r@%h\n\
         Host *\n User root\n IdentityFile {dir}/id\n UserKnownHostsFile {dir}/known_hosts\n"
    );
    fs::write(servers.dir().join(".ssh/config"), config).unwrap();
    let mut command = Command::new(program);
    command.env("HOME", servers.dir()).current_dir(servers.dir());
    command.args("run raft-kv --faults none --time-limit 1s --rate 100".split(' '));
    for machine in 0..3 {
        command.arg(format!(
            "--node=db{},peer={}",
            machine + 1,
            servers.machines.network.node(machine).peer_addr()
        ));
    }
    let text = output_of(&mut command, 0);
    assert!(text.contains("uploading"), "{text}");
    Ok(())
}

pub fn noisy_proxy() -> Result<(), Skip> {
    let servers = Servers::start(1)?;
    fs::create_dir(servers.dir().join(".ssh")).unwrap();
    fs::write(servers.dir().join("proxy.sh"), "echo '##[error]no route' >&2").unwrap();
    let dir = servers.dir().display();
    let config =
        format!("Host db1\n HostName 127.0.0.1\n IdentityFile {dir}/id\n ProxyCommand sh {dir}/proxy.sh\n");
    fs::write(servers.dir().join(".ssh/config"), config).unwrap();
    let mut command = Command::new(servers.options().program.unwrap());
    command.env("HOME", servers.dir()).current_dir(servers.dir());
    let text = output_of(command.args(["run", "raft-kv", "--faults=none", "--node=db1"]), 255);
    assert!(text.contains(r"\x23#[error]no route") && !text.contains("##[error]"), "{text}");
    Ok(())
}

pub fn second_run() -> Result<(), Skip> {
    let servers = Servers::start(1)?;
    let host = [servers.host(0, "root")];
    let stormglass = |words: &[&str], times: usize, code| {
        output_of(
            command_for(&servers, words, &vec![host[0].typed(); times]).current_dir(servers.dir()),
            code,
        )
    };
    let runtime = runtime();
    let first = runtime.block_on(make(&servers, &host, &servers.options())).expect("an environment");
    let text = stormglass(&["run", "raft-kv", "--faults", "none", "--quiet"], 1, 255);
    assert!(text.contains("another run is using root@"), "{text}");
    let text = stormglass(&["run", "raft-kv"], 2, 254);
    assert!(text.contains("is given twice"), "{text}");
    let text = stormglass(&["clean"], 1, 0);
    assert!(text.contains("its run is in progress") && !text.contains("removed"), "{text}");
    runtime.block_on(first.keeper.close()).expect("an undisturbed first run");
    Ok(())
}

pub fn old_builds_and_directories() -> Result<(), Skip> {
    let servers = Servers::start(1)?;
    let stormglass =
        |words: &[&str]| output_of(&mut command_for(&servers, words, &[servers.host(0, "root").typed()]), 0);
    let dir = install_dir(&servers, "root");
    let count = || dir.read_dir().unwrap().count();
    assert!(stormglass(&["clean"]).contains("nothing to remove") && !dir.exists());

    let old = servers.dir().join("old");
    fs::write(&old, "#!/bin/sh\necho '{\"stormglass\": 1}'\n").unwrap();
    stormglass(&["doctor", "--json", "--agent-binary", old.to_str().unwrap()]);
    let old = dir.read_dir().unwrap().next().unwrap().unwrap().path();
    let unrelated = dir.join("0123456789abcdef0123456789abcdef");
    fs::write(&unrelated, "notes on stormglass").unwrap();
    fs::set_permissions(&unrelated, PermissionsExt::from_mode(0o755)).unwrap();
    stormglass(&["doctor"]);
    assert!(!old.exists() && count() == 2, "the new build replaces the old one");

    // A host that rebooted during a run keeps such a directory.
    let records = dir.join("0badf00d-n1/.stormglass");
    fs::create_dir_all(&records).unwrap();
    fs::write(records.join("agent.json"), "null").unwrap();
    fs::write(records.join("host"), "some-other-host").unwrap();
    assert!(stormglass(&["clean", "--all"]).contains("belongs to another host"));
    fs::remove_file(records.join("host")).unwrap();
    assert_eq!((stormglass(&["clean", "--dry-run"]).matches("would be removed").count(), count()), (2, 3));
    assert_eq!((stormglass(&["clean"]).matches(": removed").count(), count()), (2, 1));
    assert!(unrelated.exists());
    Ok(())
}
