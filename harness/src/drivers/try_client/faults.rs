//! Tests what clients answer while servers are paused, connections break, and a node is down.

use std::cell::Cell;
use std::time::Duration;

use checkers::EventType;
use futures_util::future::{join_all, maybe_done, try_join_all};
use machines::nodes::node::{Answer, Task};
use machines::nodes::{Cluster, NodeError};
use tokio::time::{Instant, sleep, timeout};
use workloads::internal::ErrorCause;

use super::client::{NO_ANSWER, RETRY_PAUSE};
use super::probe::{Change, EFFECT_TIME, Prepared, Probe, Role};
use super::report::{Exchange, Problem, Report, Section, defect, problem};
use super::{generated, sockets};

/// The time in which a request that was sent twice takes effect again.
const REPEAT_TIME: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Timeout,
    BrokenConnection,
}

pub(super) async fn test(
    cluster: &Cluster,
    mut probes: Vec<Probe<'_>>,
    report: &mut Report,
) -> Result<(), NodeError> {
    // The short pause comes first, because the long one may cause an election.
    for fault in [Fault::BrokenConnection, Fault::Timeout] {
        if !probes.is_empty() {
            report.add(while_paused(cluster, &mut probes, fault).await?);
        }
    }
    // All operations of a client share its connection, so one of them is enough.
    let best =
        probes.into_iter().min_by_key(|probe| (!matches!(probe.role, Role::Change(_)), probe.is_read_only()));
    match best {
        Some(probe) => restart(cluster, probe, report).await,
        None => Ok(()),
    }
}

async fn perform(cluster: &Cluster, nodes: &[String], task: Task) -> Result<(), NodeError> {
    let task = &task;
    let tasks = nodes.iter().map(|node| async move {
        match cluster.perform(node, task.clone()).await? {
            // A server that has ended does not answer either.
            Answer::Done(_) | Answer::Nothing(_) => Ok(()),
            Answer::Cannot(reason) => Err(NodeError { node: node.clone(), reason }),
        }
    });
    try_join_all(tasks).await.map(drop)
}

/// Connects the probes and removes those that the cluster no longer serves.
async fn prepare(probes: &mut Vec<Probe<'_>>, section: &mut Section) -> Vec<Prepared> {
    let subject = probes[0].client.subject;
    let deadline = &Cell::new(Instant::now() + subject.plan.recovery_limit);
    let results = join_all(probes.iter_mut().map(|probe| async move {
        let result = probe.prepare_until(|| deadline.get()).await;
        if result.is_ok() && matches!(probe.role, Role::Change(_)) {
            deadline.set(deadline.get().min(subject.deadline()));
        }
        result
    }))
    .await;
    let problem =
        if results.iter().any(Result::is_ok) { &problem::NOT_REPEATABLE } else { &problem::UNAVAILABLE };
    let mut all = Vec::new();
    for (probe, result) in std::mem::take(probes).into_iter().zip(results) {
        match result {
            Ok(prepared) => {
                probes.push(probe);
                all.push(prepared);
            }
            Err(last) => {
                section.find(defect(&last).and(of_info(&last)).unwrap_or(problem), &last.to_string())
            }
        }
    }
    all
}

/// Sends requests to paused servers, which find them in their sockets when they resume.
async fn while_paused(
    cluster: &Cluster,
    probes: &mut Vec<Probe<'_>>,
    fault: Fault,
) -> Result<Section, NodeError> {
    let mut section = match fault {
        Fault::Timeout => Section::new("timeout", "timeout: all servers are paused"),
        Fault::BrokenConnection => {
            Section::new("broken", "broken connection: it closes after the request is sent")
        }
    };
    // The time that clients get to send a request, and to notice a broken connection.
    let reaction_time = probes[0].client.subject.plan.op_timeout / 8;
    let prepared = prepare(probes, &mut section).await;
    perform(cluster, cluster.names(), Task::Pause).await?;
    let is_paused = &Cell::new(true);
    let mut connections_stayed = false;
    let answers = {
        let asked = probes.iter_mut().zip(&prepared);
        let asked =
            asked.map(|(probe, it)| async move { (probe.client.ask_once(&it.op).await, is_paused.get()) });
        let mut asked = std::pin::pin!(maybe_done(join_all(asked)));
        if fault == Fault::Timeout {
            asked.as_mut().await;
        } else {
            let _ = timeout(reaction_time, asked.as_mut()).await;
            if let Err(reason) = sockets::break_connections(cluster.addresses()) {
                section.find(&problem::LEFT_OUT, &format!("no connection was broken: {reason}"));
                connections_stayed = true;
            }
            // A client that sends its request again needs running servers.
            let _ = timeout(reaction_time, asked.as_mut()).await;
        }
        is_paused.set(false);
        tokio::join!(perform(cluster, cluster.names(), Task::Resume), asked.as_mut()).0?;
        asked.take_output().unwrap_or_default()
    };
    let judged = probes.iter_mut().zip(&prepared).zip(&answers);
    let judged =
        judged.map(|((probe, prepared), (answer, was_paused))| judge(probe, prepared, answer, *was_paused));
    let judged = join_all(judged).await;
    let is_local = judged.iter().any(|(found, _)| *found == Some(&problem::NO_SERVER));
    let mut failures = Vec::new();
    for ((probe, (answer, _)), (found, evidence)) in probes.iter_mut().zip(answers).zip(judged) {
        if found == Some(&problem::UNPROVEN_FAILURE) && matches!(probe.role, Role::Other { .. }) {
            // The failure may be changed to `info`, after which a process must not continue.
            probe.client.replace();
            failures.push((probe.client.subject, answer.clone()));
            section.show(answer, None);
            continue;
        }
        // The resumed server has answered the first request, so a success shows no retry.
        let found = found.filter(|it| !(connections_stayed && **it == problem::RETRIES));
        let is_excused = is_local && found == Some(&problem::EARLY_OK);
        section.show(answer, if is_excused { Some(&problem::NO_SERVER) } else { found });
        section.exchanges.extend(evidence);
    }
    for group in failures.chunk_by(|a, b| std::ptr::eq(a.0, b.0)) {
        let positions: Vec<_> = group.iter().map(|(_, answer)| answer.position).collect();
        for ((_, answer), took_effect) in
            group.iter().zip(generated::took_effect(group[0].0, &positions).await)
        {
            section.find_in(
                if took_effect { &problem::FALSE_FAILURE } else { &problem::UNPROVEN_FAILURE },
                answer,
            );
        }
    }
    if is_local {
        probes.clear();
    }
    Ok(section)
}

/// Returns what is wrong with an answer, and the read that proves it.
async fn judge(
    probe: &mut Probe<'_>,
    prepared: &Prepared,
    answer: &Exchange,
    was_paused: bool,
) -> (Option<&'static Problem>, Option<Exchange>) {
    probe.undo(answer).await;
    let mut witness = probe.client.subject.client(probe.client.home);
    // Even an `info` promises that the operation takes effect at most once.
    if let (Role::Change(Change::Increment | Change::Append), Some(case)) = (&probe.role, &prepared.case) {
        sleep(REPEAT_TIME).await;
        let read = witness.insist(&case.read).await;
        if case.count(&read) > 1 {
            return (Some(&problem::APPLIED_TWICE), Some(read));
        }
    }
    let found = match (answer.outcome, &probe.role, &prepared.case) {
        // A client may campaign in order to learn the leader, as that of etcd does.
        (EventType::Info, ..) if answer.f == "leader" => of_info(answer),
        (EventType::Info, ..) => of_info(answer).or(probe.is_read_only().then_some(&problem::READ_IS_INFO)),
        (EventType::Ok, Role::Read(_), Some(case)) if was_paused => {
            Some(if case.is_missing(answer) { &problem::ERROR_IS_EMPTY } else { &problem::NO_SERVER })
        }
        (EventType::Ok, Role::Change(_), _) if was_paused => Some(&problem::EARLY_OK),
        // A library may keep a lock that it was asked to release, and grant it again by itself.
        (EventType::Ok, ..) if was_paused => Some(&problem::UNPROVEN_OK),
        (EventType::Ok, Role::Change(_), _) => Some(&problem::RETRIES),
        (EventType::Fail, Role::Change(_), Some(case)) => {
            let read = case.look(&mut witness, EFFECT_TIME).await;
            if case.count(&read) > 0 {
                return (Some(&problem::FALSE_FAILURE), Some(read));
            }
            Some(&problem::UNPROVEN_FAILURE)
        }
        (EventType::Fail, ..) if !probe.is_read_only() => Some(&problem::UNPROVEN_FAILURE),
        _ => None,
    };
    (found, None)
}

/// Returns the problem of an `info` that the client did not choose.
fn of_info(answer: &Exchange) -> Option<&'static Problem> {
    match defect(answer) {
        Some(found) if *found == problem::EXITS => Some(&problem::EXITS_ON_ERROR),
        found => found.or((answer.error_text() == NO_ANSWER).then_some(&problem::NO_TIMEOUT)),
    }
}

/// Kills and restarts one node. The others stay up, because some systems cannot restart as a whole.
async fn restart(cluster: &Cluster, mut idle: Probe<'_>, report: &mut Report) -> Result<(), NodeError> {
    let limit = idle.client.subject.plan.recovery_limit;
    let deadline = Instant::now() + limit;
    if let Err(last) = idle.prepare_until(|| deadline).await {
        let mut section = Section::new("refused", "refused connection");
        section.show(*last, Some(&problem::UNAVAILABLE));
        report.add(section);
        return Ok(());
    }
    let (mut reader, mut new, mut control) = (idle.twin(), idle.twin(), idle.twin());
    let used =
        reader.connect().await.ok().and_then(|it| cluster.names().iter().position(|name| *name == it.node));
    let at = used.unwrap_or(idle.client.home);
    let (node, is_alone) = (&cluster.names()[at], cluster.names().len() == 1);
    perform(cluster, std::slice::from_ref(node), Task::Kill).await?;

    // Only a new client is sure to be refused. An old one may send on its dead connection.
    let mut section = Section::new("refused", &format!("refused connection: {node} is down"));
    let op = new.next_op();
    let (answer, _) = tokio::join!(new.client.ask_once(&op), reader.read());
    new.undo(&answer).await;
    let was_refused =
        is_alone || answer.node == *node && answer.error_text().to_lowercase().contains("refused");
    let found = match answer.outcome {
        EventType::Ok if is_alone && matches!(new.role, Role::Other { .. }) => Some(&problem::UNPROVEN_OK),
        EventType::Ok if is_alone => Some(&problem::EARLY_OK),
        EventType::Info => of_info(&answer).or(was_refused.then_some(&problem::REFUSAL_IS_INFO)),
        _ if answer.cause == Some(ErrorCause::ClientDown) => Some(&problem::NOT_ASKED),
        _ => None,
    };
    section.show(answer, found);
    report.add(section);

    let mut section = Section::new("restart", &format!("restart: {node} is started again"));
    if let Err(error) = cluster.start_server(node).await {
        section.find(&problem::UNAVAILABLE, &error.to_string());
    } else if let Err(last) = until_served(&mut control, limit, true).await {
        section.show(*last, Some(&problem::UNAVAILABLE));
    } else {
        let mut old = [idle, reader, new];
        let results = join_all(old.iter_mut().map(|probe| until_served(probe, limit, false))).await;
        match results.into_iter().min_by_key(Result::is_ok) {
            Some(Err(last)) => {
                let is_up = until_served(&mut control, Duration::ZERO, true).await.is_ok();
                section.show(*last, Some(if is_up { &problem::NO_RECONNECT } else { &problem::UNAVAILABLE }));
            }
            served => section.exchanges.extend(served.and_then(Result::ok)),
        }
    }
    report.add(section);
    Ok(())
}

/// Tries changes and reads, because the node may have become a replica. With `as_new`, each attempt uses
/// a new client.
async fn until_served(
    probe: &mut Probe<'_>,
    limit: Duration,
    as_new: bool,
) -> Result<Exchange, Box<Exchange>> {
    let deadline = Instant::now() + limit;
    loop {
        let last = match probe.connect().await {
            Ok(served) => return Ok(served),
            Err(last) => last,
        };
        match probe.read().await {
            Some(read) if read.is_ok() => return Ok(read),
            _ if Instant::now() >= deadline => return Err(last),
            _ if as_new => probe.client.replace(),
            _ => {}
        }
        sleep(RETRY_PAUSE).await;
    }
}
