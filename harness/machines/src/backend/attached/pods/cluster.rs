//! Follows, joins and deletes pods.
//!
//! A sidecar is an ephemeral container. One that targets a container shares its processes and ends with it, so the
//! network has a sidecar of its own, which lasts as long as the pod.

mod inventory;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::Mutex;
use tokio::sync::watch::{Receiver, Sender};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

use super::ephemeral::{self, Effect, Ephemeral, PROGRAM};
use super::image::ImageTrial;
use super::read::{self, uid};
use super::streams::Stream;
use super::{Listing, Pods, list_pods, path_of_pods, path_of_selection};
use crate::agent::Pipe;
use crate::agent::sidecar_args::SidecarArgs;
use crate::backend::attached::member_log::MemberLog;
use crate::backend::attached::platform::{Duty, EARLIER_LINES, Member, Platform, Profiles, Started};
use crate::backend::attached::{AttachError, Options};
use crate::backend::kubectl::{parse, text};

/// The pause before a watch is opened again.
const WATCH_PAUSE: Duration = Duration::from_millis(500);
/// The pause before the first pod gets another sidecar.
const TRIAL_PAUSE: Duration = Duration::from_secs(3);

/// The pod of one node, and of its parts.
struct Slot {
    /// Its latest JSON, which stays when it is gone.
    pod: Sender<Json>,
    /// The answer to the last addition of a sidecar, which the watch may not have reported yet.
    extended: Mutex<Json>,
}

struct Cluster {
    pods: Arc<Pods>,
    options: Options,
    slots: BTreeMap<String, Slot>,
    members: BTreeMap<String, Sender<Member>>,
    image: ImageTrial,
}

impl Pods {
    pub(in crate::backend::attached) async fn open(
        self: &Arc<Self>,
        options: &Options,
        nodes: &[(String, PathBuf)],
        tasks: &mut JoinSet<()>,
    ) -> Result<Started, AttachError> {
        let slot = |(node, pod): (&String, &Json)| {
            (node.clone(), Slot { pod: Sender::new(pod.clone()), extended: Mutex::default() })
        };
        let slots = BTreeMap::from_iter(self.first.iter().map(slot));
        let image = ImageTrial::new(TRIAL_PAUSE);
        let members = nodes.iter().map(|(node, _)| (node.clone(), Sender::default())).collect();
        let cluster =
            Arc::new(Cluster { pods: Arc::clone(self), options: options.clone(), slots, members, image });
        let listing = cluster.list().await?;
        let members = nodes.iter().map(|(node, _)| cluster.members[node].subscribe()).collect();
        tasks.spawn(Arc::clone(&cluster).follow(listing));
        let description = format!("the pods {} of the namespace {}", self.selector, self.kubectl.namespace);
        Ok(Started { platform: cluster, members, description })
    }
}

impl Cluster {
    fn slot(&self, node: &str) -> Result<&Slot, AttachError> {
        self.slots
            .get(self.pods.host_of(node))
            .ok_or_else(|| AttachError::Failed(format!("unknown node {node}")))
    }

    /// Runs calls of kubectl, which block. `doing` completes "cannot …".
    async fn call<T: Send + 'static>(
        &self,
        doing: &str,
        calls: impl FnOnce(&Pods) -> Result<T, String> + Send + 'static,
    ) -> Result<T, AttachError> {
        let pods = Arc::clone(&self.pods);
        let called =
            spawn_blocking(move || calls(&pods)).await.unwrap_or_else(|error| Err(error.to_string()));
        called.map_err(|reason| AttachError::Failed(format!("cannot {doing}: {reason}")))
    }

    /// Lists the pods of the selector, and gives them to the nodes.
    async fn list(&self) -> Result<Listing, AttachError> {
        let listing = self.call("list the pods", |pods| list_pods(&pods.kubectl, &pods.selector)).await?;
        self.assign(&listing.pods);
        Ok(listing)
    }

    /// A watch starts at the version of a list, so that no deletion falls between the two. The API server ends it after
    /// a while.
    async fn follow(self: Arc<Self>, mut listing: Listing) {
        let selection = path_of_selection(&self.pods.kubectl, &self.pods.selector);
        loop {
            let path = format!("{selection}&watch=true&resourceVersion={}", listing.version);
            if let Ok(stream) = Stream::open(&self.pods.kubectl, &["get", "--raw", &path], Stdio::null()) {
                let mut events = BufReader::new(stream).lines();
                while let Ok(Some(event)) = events.next_line().await {
                    self.note(&mut listing.pods, &parse(&event).unwrap_or_default());
                }
            }
            listing = loop {
                sleep(WATCH_PAUSE).await;
                if let Ok(listed) = self.list().await {
                    break listed;
                }
            };
        }
    }

    async fn start_sidecar(
        &self,
        node: &str,
        duty: Duty,
        profiles: Profiles,
    ) -> Result<Ephemeral, AttachError> {
        let sidecar = self.add_sidecar(node, duty, profiles).await?;
        sidecar.await_start(self.slot(node)?.pod.subscribe()).await?;
        Ok(sidecar)
    }

    async fn add_sidecar(
        &self,
        node: &str,
        duty: Duty,
        profiles: Profiles,
    ) -> Result<Ephemeral, AttachError> {
        let slot = self.slot(node)?;
        let mut extended = slot.extended.lock().await;
        let watched = slot.pod.borrow().clone();
        let is_ahead = uid(&extended) == uid(&watched)
            && ephemeral::all_of(&extended).len() > ephemeral::all_of(&watched).len();
        let pod = if is_ahead { extended.clone() } else { watched };
        let image = self.options.agent_image.as_deref().unwrap_or_default();
        let mut sidecar = Ephemeral::new(image, &pod);
        let joined = duty.processes.then(|| self.pods.container_of(node, &pod, &self.options.ports));
        if let Some(container) = joined {
            sidecar.join(container);
        }
        sidecar.confine(&pod, joined, profiles);
        let added = sidecar.clone();
        let add = move |pods: &Pods| added.add(&pods.kubectl, pod, Effect::Real);
        *extended = self.call(&format!("add a sidecar to {node}"), add).await?;
        Ok(sidecar)
    }

    fn note(&self, known: &mut BTreeMap<String, Json>, event: &Json) {
        let pod = &event["object"];
        if pod["kind"] != "Pod" {
            return;
        }
        known.insert(uid(pod).to_owned(), pod.clone());
        self.assign(known);
        if event["type"] == "DELETED" {
            known.remove(uid(pod));
            self.assign(known);
        }
    }

    /// Gives each node its pod, or the successor of one that is gone.
    fn assign(&self, known: &BTreeMap<String, Json>) {
        let mut taken =
            BTreeSet::from_iter(self.slots.values().map(|slot| uid(&slot.pod.borrow()).to_owned()));
        for (host, slot) in &self.slots {
            let old = slot.pod.borrow().clone();
            let is_successor = |pod: &&Json| {
                let has_name = pod["metadata"]["name"] == old["metadata"]["name"];
                !taken.contains(uid(pod))
                    && !read::is_deleted(pod)
                    && !read::has_ended(pod)
                    && read::have_one_owner(pod, &old)
                    && (has_name || !read::keeps_its_name(&old))
            };
            // An evicted pod stays in the list although it has a successor.
            let own = known.get(uid(&old));
            let alive = own.filter(|pod| !read::has_ended(pod));
            let present = alive.or_else(|| known.values().find(is_successor)).or(own);
            if let Some(pod) = present {
                taken.insert(uid(pod).to_owned());
                slot.pod.send_if_modified(|known| std::mem::replace(known, pod.clone()) != *known);
            }
            for (node, described) in self.members.iter().filter(|(node, _)| self.pods.host_of(node) == host) {
                let member = self.member(node, present);
                described.send_if_modified(|known| std::mem::replace(known, member) != *known);
            }
        }
    }

    fn is_part(&self, node: &str) -> bool {
        self.pods.hosts.contains_key(node)
    }

    fn member(&self, node: &str, pod: Option<&Json>) -> Member {
        let ports = &self.options.ports;
        let mut member = match pod {
            Some(pod) => {
                read::member(pod, self.pods.container_of(node, pod, ports), ports, &self.pods.addressed)
            }
            None => Member { unready: Some("has no pod".to_owned()), ..Member::default() },
        };
        member.is_named = self.pods.named.contains_key(node);
        if self.is_part(node) {
            member.namespace = None;
            member.addresses.clear();
            member.aliases.clear();
        }
        member
    }
}

#[async_trait]
impl Platform for Cluster {
    fn duties(&self, node: &str) -> Vec<Duty> {
        if self.options.agent_image.is_none() {
            return Vec::new();
        }
        let mut duties =
            Vec::from_iter((!self.is_part(node)).then_some(Duty { network: true, processes: false }));
        duties.extend(self.options.needs.processes.then_some(Duty { network: false, processes: true }));
        duties
    }

    async fn open_agent(
        &self,
        node: &str,
        member: &Member,
        duty: Duty,
        profiles: Profiles,
        errors: &Path,
    ) -> Result<Pipe, AttachError> {
        let start = move |profiles: Profiles| self.start_sidecar(node, duty, profiles);
        let sidecar = self.image.start(profiles, start).await?;
        let agent = SidecarArgs {
            name: node.to_owned(),
            network: duty.network,
            container: duty.processes.then(|| member.container.clone()),
            awaited: true,
            ..SidecarArgs::default()
        };
        let words = agent.words();
        let mut args = vec!["exec", "--stdin", &sidecar.pod, "--container", &sidecar.name, "--", PROGRAM];
        args.extend(words.iter().map(String::as_str));
        let open = || {
            let errors = File::options().create(true).append(true).open(errors)?;
            let mut stream = Stream::open(&self.pods.kubectl, &args, errors.into())?;
            Ok(Pipe { writer: Box::new(stream.take_input()?), reader: Box::new(stream) })
        };
        open().map_err(|source| AttachError::local("run kubectl", source))
    }

    async fn stop(&self, _: &Member, _: Option<Duration>) -> Result<(), AttachError> {
        Err(AttachError::Refused("a pod cannot be held down; use `crash` or `replace`".to_owned()))
    }

    async fn start(&self, _node: &str) -> Result<(), AttachError> {
        Ok(())
    }

    async fn replace(&self, node: &str, member: &Member) -> Result<(), AttachError> {
        if self.is_part(node) {
            return Err(AttachError::Refused("only a whole pod can be replaced".to_owned()));
        }
        let pod = self.slot(node)?.pod.borrow().clone();
        if read::controller(&pod).is_none() {
            return Err(AttachError::Refused("the pod has no controller that would recreate it".to_owned()));
        }
        let path = format!("{}/{}", path_of_pods(&self.pods.kubectl), member.id);
        // Another pod may have taken the name.
        let conditions = json!({"preconditions": {"uid": uid(&pod)}}).to_string();
        let delete = move |pods: &Pods| {
            pods.kubectl.call(&["delete", "--raw", &path, "--filename=-"], &conditions).map(drop)
        };
        self.call(&format!("delete {node}"), delete).await
    }

    async fn copy_logs(&self, node: &str, _: Receiver<Member>, log: &MemberLog) {
        let Ok(slot) = self.slot(node) else { return };
        let mut pods = slot.pod.subscribe();
        let mut followed = BTreeSet::new();
        let mut copies = JoinSet::new();
        let mut tail = format!("--tail={EARLIER_LINES}");
        loop {
            let pod = pods.borrow_and_update().clone();
            let main = &self.pods.container_of(node, &pod, &self.options.ports)["name"];
            let is_shown = |status: &&Json| !self.is_part(node) || status["name"] == *main;
            // A container that waits for its restart still has its last id, and kubectl gives that log.
            for status in read::statuses(&pod)
                .filter(is_shown)
                .filter(|status| !text(&status["containerID"]).is_empty())
            {
                if !followed.insert(text(&status["containerID"]).to_owned()) {
                    continue;
                }
                let container = text(&status["name"]);
                let args =
                    ["logs", text(&pod["metadata"]["name"]), "--container", container, "--follow", &tail];
                let is_main = status["name"] == *main;
                let life = is_main.then(|| text(&status["containerID"]).to_owned());
                let prefix = if is_main { String::new() } else { format!("[{container}] ") };
                if let Ok(stream) = Stream::open(&self.pods.kubectl, &args, Stdio::null()) {
                    copies.spawn(copy_lines(stream, prefix, life, log.clone()));
                }
            }
            "--tail=-1".clone_into(&mut tail);
            while copies.try_join_next().is_some() {}
            if pods.changed().await.is_err() {
                return;
            }
        }
    }
}

async fn copy_lines(stream: Stream, prefix: String, mut life: Option<String>, log: MemberLog) {
    let mut lines = BufReader::new(stream).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        if let Some(life) = life.take() {
            log.begin(life);
        }
        log.append(&[prefix.as_bytes(), &line, b"\n"].concat());
    }
}
