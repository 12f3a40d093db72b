//! Starts the shared processes, and passes lines between each of them and its sessions.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::time::{MissedTickBehavior, interval};

use super::{Group, Pool, REPLACED, Session, SharedProcess, lock};
use crate::client_program::conversation::ClientProcess;
use crate::client_program::greeting::Greeting;
use crate::client_program::{Program, Programs};

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

fn key(program: &Program) -> (Vec<String>, PathBuf) {
    (program.command.clone(), program.dir.clone())
}

impl Pool {
    /// Takes over a process that has offered `concurrency`, and returns its first client.
    pub(in crate::client_program) fn adopt(
        &self,
        program: &Program,
        running: ClientProcess,
        concurrency: usize,
        op_timeout: Duration,
    ) -> Session {
        let session = Session::first(op_timeout);
        let shared = Arc::clone(&session.shared);
        let mut groups = lock(&self.0);
        let group = groups.entry(key(program)).or_default();
        group.concurrency = concurrency;
        group.processes.push(Arc::clone(&shared));
        tokio::spawn(async move { shared.end(&shared.serve(running).await) });
        session
    }

    /// Sends `hello` to a process that has room, or to a new one. Returns `None` if the program has not
    /// offered concurrency.
    pub(in crate::client_program) fn join(
        &self,
        program: &Program,
        greeting: &Greeting,
        programs: &Arc<Programs>,
        op_timeout: Duration,
    ) -> Option<Session> {
        let mut groups = lock(&self.0);
        let Group { concurrency, processes } = groups.get_mut(&key(program))?;
        processes.retain(|shared| lock(&shared.state).closed.is_none());
        if let Some(mut session) = processes.iter().find_map(|shared| shared.admit(*concurrency)) {
            session.send("hello", &greeting.value, None);
            return Some(session);
        }
        // This keeps the number of processes below the number of clients.
        for shared in processes.iter() {
            let mut state = lock(&shared.state);
            if state.clients == 0 {
                state.close(REPLACED);
            }
        }
        let mut session = Session::first(op_timeout);
        let shared = Arc::clone(&session.shared);
        session.asked = Some((0, lock(&shared.state).expect(0, false)));
        processes.push(Arc::clone(&shared));
        let (program, greeting, programs) = (program.clone(), greeting.clone(), Arc::clone(programs));
        tokio::spawn(async move {
            match ClientProcess::start(&program, &greeting, &programs).await {
                Ok(running) => shared.end(&shared.serve(running).await),
                Err(reason) => shared.end(&reason),
            }
        });
        Some(session)
    }
}

impl SharedProcess {
    /// Exchanges lines until the process fails or is replaced. Then kills it and returns the reason.
    async fn serve(&self, mut running: ClientProcess) -> String {
        running.allow_any_order();
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut batch = Vec::new();
        loop {
            tokio::select! {
                biased;
                answer = running.answers.recv() => {
                    let Some(answer) = answer else { break };
                    if let Err(reason) = answer.and_then(|answer| lock(&self.state).deliver(answer)) {
                        return reason;
                    }
                }
                _ = checks.tick() => if self.can_be_replaced() {
                    return REPLACED.to_owned();
                },
                written = running.stdin.write(&batch), if !batch.is_empty() => {
                    let Ok(count @ 1..) = written else { break };
                    batch.drain(..count);
                }
                () = self.has_requests.notified() => batch.append(&mut lock(&self.state).unsent),
            }
        }
        lock(&self.state).close("the client exited");
        running.describe_exit().await
    }
}
