//! Runs one copy of a built-in workload on each shard, in a [key group](model::key_group) of its own.
//!
//! The copies share the clients, the rate and the history. No operation spans two, so each is checked by itself.

mod clients;
mod copies;

use std::sync::Arc;
use std::time::Duration;

use machines::nodes::Cluster;
use model::key_group::{Layout, Marking};
use results::internal::ShardsEvent;
use workloads::{Capability, Generator, GeneratorExt, Workload, WorkloadOptions};

use crate::engine::load::OpenClient;
use crate::engine::plan::Plan;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;
use copies::{Copies, Instance};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The operations of these workloads have keys already.
const KEYED: [&[Capability]; 3] =
    [&[Capability::Registers], &[Capability::Counters], &[Capability::NamedLocks]];
/// Every client reads a key from its primary, so the final reads need no more clients than this.
const READERS: u32 = 2;

/// A workload that is spread over the shards.
pub(super) struct Spread {
    copies: Copies,
    build: fn() -> Box<dyn Workload>,
    settings: Vec<String>,
    options: WorkloadOptions,
    first_layout: Layout,
}

impl Spread {
    /// Records the shards, if the system has any. Returns `None` unless the workload can be spread over them.
    pub(super) async fn of(plan: &Plan, cluster: &Cluster, recorder: &Recorder) -> Option<Arc<Self>> {
        let mut layout = layout(cluster, &Layout::default()).await?;
        let has_fixed_keys = plan.custom.is_some() || plan.has_client_program() || !plan.initial.is_empty();
        let entry = workloads::by_name(plan.workload.name());
        let has_data = plan.workload.requires() != [Capability::Election];
        let Some(entry) = entry.filter(|_| has_data && !has_fixed_keys && !layout.groups.is_empty()) else {
            layout.groups.clear();
            record_event(recorder, &ShardsEvent { layout, marking: None });
            return None;
        };
        let marking =
            if KEYED.contains(&plan.workload.requires()) { Marking::InKey } else { Marking::AroundValue };
        let spread = Spread {
            copies: Copies::new(marking, plan.recovery_limit),
            build: entry.build,
            settings: plan.settings.clone(),
            options: plan.workload_options(),
            first_layout: layout.clone(),
        };
        spread.adopt(layout, recorder);
        Some(Arc::new(spread))
    }

    fn adopt(&self, layout: Layout, recorder: &Recorder) {
        let added = Vec::from_iter(layout.groups.iter().skip(self.copies.len()).map(|it| it.name.clone()));
        record_event(recorder, &ShardsEvent { layout, marking: Some(self.copies.marking) });
        for group in added {
            let mut workload = (self.build)();
            for (name, value) in self.settings.iter().filter_map(|setting| setting.split_once('=')) {
                // The plan has set the same on its own instance.
                let _ = workload.set(name, value);
            }
            self.copies.add(Instance::new(group, workload, self.options.clone()));
        }
    }

    /// Gives each new shard a copy, until the future is dropped.
    pub(super) async fn follow(self: Arc<Self>, cluster: Arc<Cluster>, recorder: Arc<Recorder>) {
        let mut known = self.first_layout.clone();
        while !known.primaries.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
            let latest = layout(&cluster, &known).await;
            if let Some(latest) = latest.filter(|it| !it.primaries.is_empty() && *it != known) {
                known = latest.clone();
                self.adopt(latest, &recorder);
            }
        }
    }

    pub(super) fn clients(&self, inner: Arc<dyn OpenClient>) -> Arc<dyn OpenClient> {
        Arc::new(clients::InGroups { inner, marking: self.copies.marking })
    }

    pub(super) fn setup_generator(&self) -> Option<Box<dyn Generator>> {
        self.copies.set_up()
    }

    pub(super) fn generator(&self) -> Box<dyn Generator> {
        self.copies.load()
    }

    pub(super) fn final_generator(&self) -> Option<Box<dyn Generator>> {
        let options = WorkloadOptions { nodes: self.options.nodes.min(READERS), ..self.options };
        let reads = self.copies.phase(&|workload| workload.final_generator(&options))?;
        Some(match self.copies.phase(&|workload| workload.remaining_reads(&options)) {
            Some(remaining) => reads.then(remaining).boxed(),
            None => reads,
        })
    }
}

async fn layout(cluster: &Cluster, known: &Layout) -> Option<Layout> {
    cluster.adapter().inspection().shards(cluster.addresses(), cluster.options(), known).await
}
