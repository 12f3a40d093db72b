//! Tests that nothing outlives a run, whichever process is killed.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::Skip;
use crate::machines::{Machines, processes, program, wait_until};

/// An agent with an nftables table, a server, and a child of the server in a separate session.
struct RunningAgent {
    agent: Child,
    /// A string that appears only in the command lines of these servers.
    mark: String,
}

fn start_agent(machines: &Machines, name: &str, lease: &str) -> RunningAgent {
    let mut agent = machines.agent(0, name, lease);
    let mark = format!("sleep 6{}", 1000 + processes("stormglass").len());
    let script = format!("setsid {mark} & {mark}");
    let start = serde_json::json!({"id": 1, "task": {"start": {
        "program": {"path": "/bin/sh"}, "args": ["-c", script], "env": []}}});
    let cut = r#"{"id":2,"task":{"incoming":{"10.0.0.9":{"cut":true,"conditions":{}}}}}"#;
    let stdin = agent.stdin.as_mut().expect("a pipe");
    writeln!(stdin, "{start}\n{cut}").expect("an agent that reads");
    let mut output = BufReader::new(agent.stdout.take().expect("a pipe"));
    let mut line = String::new();
    while !line.contains(r#""id":2"#) {
        line.clear();
        assert!(output.read_line(&mut line).expect("an agent that writes") > 0, "the agent has ended");
    }
    assert!(line.contains("done"), "{line}");
    // Keep reading, because writing to a closed pipe would end the agent.
    std::thread::spawn(move || std::io::copy(&mut output, &mut std::io::sink()));
    wait_until("two servers", || processes(&mark).iter().filter(|&&pid| is_sleep(pid)).count() == 2);
    assert_eq!(tables(machines), 1);
    RunningAgent { agent, mark }
}

fn is_sleep(pid: i32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.trim() == "sleep")
}

/// Returns the number of nftables tables on the first machine.
pub fn tables(machines: &Machines) -> usize {
    let mut command = machines.command(0, "nft".as_ref());
    match command.args(["list", "tables"]).stdin(Stdio::null()).output() {
        Ok(output) => String::from_utf8_lossy(&output.stdout).lines().count(),
        // The tables cannot be listed without `nft`.
        Err(_) => 1,
    }
}

impl RunningAgent {
    /// Waits until the processes, the table and, unless `dir_stays`, the directory are gone.
    #[track_caller]
    fn assert_gone(&mut self, machines: &Machines, name: &str, dir_stays: bool) {
        wait_until("servers are gone", || processes(&self.mark).is_empty());
        let dir = machines.agent_dir(name);
        wait_until("agents are gone", || processes(&dir.display().to_string()).is_empty());
        if !dir_stays {
            wait_until("the directory is gone", || !dir.exists());
        }
        wait_until("the table is gone", || tables(machines) == 0 || Command::new("nft").output().is_err());
        let _ = self.agent.wait();
    }
}

/// Returns the processes of the named agent, from the outermost to the innermost.
fn agent_processes(machines: &Machines, name: &str) -> Vec<Pid> {
    let mut pids = processes(&machines.agent_dir(name).display().to_string());
    // Each process forked the next, so their pids ascend.
    pids.sort_unstable();
    pids.into_iter().map(Pid::from_raw).collect()
}

pub fn silence_and_closing() -> Result<(), Skip> {
    let machines = Machines::new(1);
    let mut silent = start_agent(&machines, "silent", "300ms");
    // The pipes stay open, as they do when the network fails.
    silent.assert_gone(&machines, "silent", false);
    let mut closed = start_agent(&machines, "closed", "60s");
    drop(closed.agent.stdin.take());
    closed.assert_gone(&machines, "closed", false);
    let mut asked = start_agent(&machines, "asked", "60s");
    kill(agent_processes(&machines, "asked")[0], Signal::SIGTERM).expect("a guard");
    asked.assert_gone(&machines, "asked", false);
    Ok(())
}

/// An agent that was suspended past its lease survives if heartbeats are waiting in its pipe.
pub fn stalls() -> Result<(), Skip> {
    let machines = Machines::new(1);
    let mut agent = start_agent(&machines, "n1", "400ms");
    let mut stdin = agent.agent.stdin.take().expect("a pipe");
    let innermost = *agent_processes(&machines, "n1").last().expect("an agent");
    for _ in 0..5 {
        kill(innermost, Signal::SIGSTOP).expect("an agent");
        // Stay stopped for longer than the lease while the controller keeps sending heartbeats.
        for _ in 0..5 {
            writeln!(stdin, r#"{{"beat":{{}}}}"#).expect("a pipe");
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        kill(innermost, Signal::SIGCONT).expect("an agent");
        writeln!(stdin, r#"{{"beat":{{}}}}"#).expect("an agent that listens");
    }
    assert!(!processes(&agent.mark).is_empty());
    drop(stdin);
    agent.assert_gone(&machines, "n1", false);
    Ok(())
}

pub fn kills() -> Result<(), Skip> {
    let machines = Machines::new(1);
    let with_namespace = {
        let mut trial = start_agent(&machines, "trial", "60s");
        let members = agent_processes(&machines, "trial").len();
        drop(trial.agent.stdin.take());
        trial.assert_gone(&machines, "trial", false);
        members == 3
    };
    let members: &[&str] = if with_namespace { &["guard", "first", "agent"] } else { &["guard", "agent"] };
    for (at, member) in members.iter().enumerate() {
        let mut victim = start_agent(&machines, member, "60s");
        kill(agent_processes(&machines, member)[at], Signal::SIGKILL).expect("a process to kill");
        victim.assert_gone(&machines, member, false);
    }
    // Kill all processes at once, as `pkill -9 stormglass` does. Only the kernel can clean up then.
    let mut all = start_agent(&machines, "all", "60s");
    for pid in agent_processes(&machines, "all") {
        let _ = kill(pid, Signal::SIGKILL);
    }
    if with_namespace {
        all.assert_gone(&machines, "all", true);
    }
    clean(&machines, "all", 0);
    all.assert_gone(&machines, "all", false);
    Ok(())
}

pub fn cleaning() -> Result<(), Skip> {
    let machines = Machines::new(1);
    let mut living = start_agent(&machines, "living", "60s");
    let taken = machines.agent(0, "living", "60s").wait_with_output().expect("a second agent");
    let output = String::from_utf8_lossy(&taken.stdout).into_owned();
    assert!(output.contains("an agent is already running in") && output.contains("agent clean"), "{output}");
    assert!(clean(&machines, "living", 0).contains("a running agent"));
    living.assert_gone(&machines, "living", false);
    assert!(clean(&machines, "living", 0).contains("no directory"));
    // A directory that does not belong to an agent.
    std::fs::create_dir_all(machines.agent_dir("thesis")).unwrap();
    std::fs::write(machines.agent_dir("thesis").join("chapter"), "one").unwrap();
    assert!(clean(&machines, "thesis", 255).contains("do not belong to an agent"));
    assert!(machines.agent_dir("thesis").join("chapter").exists());
    Ok(())
}

/// Runs `stormglass agent clean`, checks its exit code and returns its output.
#[track_caller]
fn clean(machines: &Machines, name: &str, code: i32) -> String {
    let mut command = machines.command(0, program());
    command.args(["agent", "clean", "--dir"]).arg(machines.agent_dir(name)).stderr(Stdio::piped());
    let output = command.output().expect("the program starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}
