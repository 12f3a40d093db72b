//! Follows the state and the output of containers.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bollard::Docker;
use bollard::errors::Error as EngineError;
use bollard::models::{
    ContainerInspectResponse, ContainerSummaryStateEnum, EndpointSettings, EventMessage, HealthConfig,
    HealthStatusEnum,
};
use bollard::query_parameters::{EventsOptionsBuilder, ListContainersOptionsBuilder, LogsOptionsBuilder};
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep, timeout};

use super::{Engine, Ownership, Slot, security};
use crate::backend::attached::AttachError;
use crate::backend::attached::member_log::MemberLog;
use crate::backend::attached::platform::{EARLIER_LINES, Member};
use crate::backend::docker::engine::{engine_error, is_gone};
use crate::backend::docker::states;

/// Without an event for this long, all containers are inspected, in case the stream has broken.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The request for events is sent late, so it asks for those of this much earlier.
const EVENT_OVERLAP: Duration = Duration::from_secs(10);
const END_LIMIT: Duration = Duration::from_secs(5);
const RELEASE_LIMIT: Duration = Duration::from_secs(30);
const RELEASE_INTERVAL: Duration = Duration::from_millis(50);
/// The time for the last output of a container to arrive.
const LOG_DELAY: Duration = Duration::from_millis(50);
/// The engine's default for the interval and the timeout of a health check.
const DEFAULT_CHECK_TIME: Duration = Duration::from_secs(30);
/// How the engine dates a container that has never started.
const NEVER: &str = "0001-";

pub(super) type Events = BoxStream<'static, Result<EventMessage, EngineError>>;

pub(super) fn subscribe(docker: &Docker) -> Events {
    let filters = HashMap::from([
        ("type", vec!["container"]),
        ("event", vec!["start", "die", "destroy", "health_status"]),
    ]);
    let since =
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(EVENT_OVERLAP);
    docker
        .events(Some(
            EventsOptionsBuilder::new().since(&since.as_secs().to_string()).filters(&filters).build(),
        ))
        .boxed()
}

impl Engine {
    pub(super) async fn follow(self: Arc<Self>, events: Events) {
        let mut events = events.chain(futures_util::stream::pending());
        loop {
            let Ok(Some(Ok(event))) = timeout(POLL_INTERVAL, events.next()).await else {
                for slot in self.slots.values() {
                    self.update(slot, None, Cause::Poll).await;
                }
                continue;
            };
            let actor = event.actor.unwrap_or_default();
            let Some(slot) = self.slots.values().find(|slot| actor.id.as_ref() == Some(&slot.id())) else {
                continue;
            };
            // After a quick restart, only the event has the exit code.
            let exit =
                actor.attributes.unwrap_or_default().get("exitCode").and_then(|code| code.parse().ok());
            self.update(slot, exit, Cause::Event).await;
        }
    }

    async fn update(&self, slot: &Slot, exit: Option<i32>, cause: Cause) {
        let id = slot.id().clone();
        let mut member = match states::inspect(&self.docker, &id).await {
            Ok(found) => describe(found),
            Err(error) if is_gone(&error) => {
                Member { unready: Some("was removed".to_owned()), ..Member::default() }
            }
            Err(_) => return,
        };
        slot.member.send_if_modified(|known| {
            let has_restarted = known.is_running && member.is_running && member.life != known.life;
            // The event of the end is still to come, and a replaced container says nothing about its successor.
            if has_restarted && exit.is_none() && cause == Cause::Event && known.id == member.id
                || *slot.id() != id
            {
                return false;
            }
            member.last_exit = member.last_exit.or(exit).or(known.last_exit);
            std::mem::replace(known, member) != *known
        });
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Event,
    Poll,
}

pub(super) async fn await_end(slot: &Slot) {
    let _ = timeout(END_LIMIT, slot.member.subscribe().wait_for(|member| !member.is_running)).await.map(drop);
    sleep(LOG_DELAY).await;
}

/// Podman unmounts the volumes of a container some time after its end. A start before that would get the mount of the
/// disk that has lost its power, and the server would be blamed for its I/O errors.
pub(super) async fn await_release(docker: &Docker, node: &str, id: &str) -> Result<(), AttachError> {
    let filters = HashMap::from([("id", vec![id])]);
    let options = ListContainersOptionsBuilder::new().all(true).filters(&filters).build();
    let deadline = Instant::now() + RELEASE_LIMIT;
    while Instant::now() < deadline {
        let listed = states::list(docker, options.clone()).await.map_err(engine_error("list containers"))?;
        if listed.iter().all(|container| container.state != Some(ContainerSummaryStateEnum::STOPPING)) {
            return Ok(());
        }
        sleep(RELEASE_INTERVAL).await;
    }
    let seconds = RELEASE_LIMIT.as_secs();
    Err(AttachError::Failed(format!("the engine has not unmounted the volumes of {node} within {seconds} s")))
}

pub(super) fn describe(found: ContainerInspectResponse) -> Member {
    let id = found.id.unwrap_or_default();
    let state = found.state.unwrap_or_default();
    let config = found.config.unwrap_or_default();
    let network = found.network_settings.unwrap_or_default();
    let is_restarting = state.restarting == Some(true);
    let is_running = state.running == Some(true) && !is_restarting;
    let life = state.started_at.filter(|at| !at.starts_with(NEVER)).unwrap_or_default();
    let unready = match state.health.and_then(|health| health.status) {
        _ if state.paused == Some(true) => Some("is paused"),
        Some(HealthStatusEnum::STARTING) if is_running => Some("has not passed its health check"),
        Some(HealthStatusEnum::UNHEALTHY) if is_running => Some("fails its health check"),
        _ => None,
    };

    let endpoints = BTreeMap::from_iter(network.networks.unwrap_or_default());
    let addresses_in = |(name, endpoint): (&String, &EndpointSettings)| {
        let all = [&endpoint.ip_address, &endpoint.global_ipv6_address].into_iter().flatten();
        let all = Vec::from_iter(all.filter_map(|address| address.parse().ok()));
        (is_running && !all.is_empty()).then(|| (name.clone(), all))
    };
    let addresses = BTreeMap::from_iter(endpoints.iter().filter_map(addresses_in));
    let mut aliases = Vec::from_iter(endpoints.into_values().flat_map(|endpoint| endpoint.aliases).flatten());
    aliases.extend(
        found.name.map(|name| name.trim_start_matches('/').to_owned()).into_iter().chain(config.hostname),
    );

    let mut published = BTreeMap::new();
    for (own, bindings) in network.ports.unwrap_or_default() {
        let outer =
            bindings.into_iter().flatten().filter_map(|binding| binding.host_port?.parse::<u16>().ok());
        published.extend(outer.filter_map(|outer| Some((outer, tcp_port(&own)?))));
    }
    Member {
        container: id.clone(),
        id,
        namespace: (!addresses.is_empty()).then(|| life.clone()),
        last_exit: state
            .exit_code
            .and_then(|code| i32::try_from(code).ok())
            .filter(|_| !is_running && !life.is_empty()),
        life,
        is_running,
        unready: unready.map(str::to_owned),
        is_backing_off: is_restarting,
        check_delay: config.healthcheck.as_ref().map_or(Duration::ZERO, check_delay),
        grace: Duration::from_secs(config.stop_timeout.and_then(|it| it.try_into().ok()).unwrap_or(0)),
        addresses,
        aliases,
        ports: config.exposed_ports.iter().flatten().filter_map(|port| tcp_port(port)).collect(),
        published,
        has_custom_profile: found.host_config.as_ref().is_some_and(security::has_custom_profile),
        memory_limit: found
            .host_config
            .and_then(|host| u64::try_from(host.memory?).ok())
            .filter(|bytes| *bytes > 0),
        is_named: false,
    }
}

fn tcp_port(text: &str) -> Option<u16> {
    text.strip_suffix("/tcp")?.parse().ok()
}

fn check_delay(check: &HealthConfig) -> Duration {
    let time = |nanos: Option<i64>| {
        nanos.and_then(|it| u64::try_from(it).ok()).filter(|it| *it > 0).map(Duration::from_nanos)
    };
    let period = [check.interval, check.timeout].map(|it| time(it).unwrap_or(DEFAULT_CHECK_TIME));
    period.iter().sum::<Duration>() + time(check.start_period).unwrap_or_default()
}

/// The engine ends a stream with the container, and its log has the earlier lives too. So each line comes with its
/// time, and those up to the last one that was copied are skipped.
pub(super) async fn copy_logs(
    docker: &Docker,
    mut members: Receiver<Member>,
    ownership: Ownership,
    log: &MemberLog,
) {
    let mut tail = if ownership == Ownership::Own { "all" } else { EARLIER_LINES };
    let mut copied_until = Vec::new();
    let mut since = 0;
    loop {
        let member = members.borrow_and_update().clone();
        let options = LogsOptionsBuilder::new().follow(true).stdout(true).stderr(true).timestamps(true);
        let mut lines = docker.logs(&member.id, Some(options.tail(tail).since(since).build()));
        let skipped_until = copied_until.clone();
        let mut silent_life = Some(member.life.clone());
        while let Some(Ok(output)) = lines.next().await {
            let bytes = output.into_bytes();
            let (time, line) = bytes.split_at(bytes.iter().position(|byte| *byte == b' ').unwrap_or(0));
            if *time > *skipped_until {
                // A life is named by the time of its start.
                if let Some(life) = silent_life.take_if(|life| time >= life.as_bytes()) {
                    log.begin(life);
                }
                log.append(line.get(1..).unwrap_or_default());
                copied_until = copied_until.max(time.to_vec());
            }
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        since = i32::try_from(now.saturating_sub(EVENT_OVERLAP).as_secs()).unwrap_or(0);
        tail = "all";
        if members.wait_for(|now| now.life != member.life && !now.life.is_empty()).await.is_err() {
            return;
        }
    }
}
