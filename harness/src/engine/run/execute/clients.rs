//! Starts the load with the clients of a run, and with what wraps them.

use std::sync::Arc;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::Phases;
use crate::engine::load::bursts::{BURST_TIMEOUT, Bursts};
use crate::engine::load::{Load, LoadOptions, Servers, compared};
use crate::engine::plan::Plan;
use crate::engine::run::opener::{self, UntilLongerWait, WithConnectLimit};
use crate::engine::run::program::RunClients;
use crate::engine::run::proxied;
use crate::engine::run::resilience::Resilient;

/// The random stream for the workload. The schedule uses other streams of the same seed.
const LOAD_STREAM: u64 = 100;

impl Phases<'_> {
    pub(super) fn start_load(&self) -> Load {
        let mut rng = ChaCha8Rng::seed_from_u64(self.plan.seed);
        rng.set_stream(LOAD_STREAM);
        if let Some(warning) = self.plan.proxy_warning(self.cluster.addresses()) {
            self.progress.warn(self.recorder, warning);
        }
        let open =
            |plan: &Plan| RunClients::new(plan, self.cluster, self.links, self.recorder.beside("nodes"));
        let mut clients =
            compared(self.plan.workload.as_ref(), UntilLongerWait::of(self.plan, self.patience, open));
        if let Some(old) = &self.old_elements {
            clients = old.hide_from(clients);
        }
        if let Some(scenarios) = &self.scenarios {
            clients = scenarios.with_faults(clients, self.plan.op_timeout);
        }
        if self.plan.resilience.is_used() {
            clients = self.resilient.get_or_init(|| Arc::new(Resilient::new(self.plan, clients))).clone();
        }
        if let Some(spread) = self.spread.get() {
            clients = spread.clients(clients);
        }
        let mut load = Load::start_on(
            if self.shared.is_some() { Servers::Shared } else { Servers::Own },
            Arc::clone(&self.programs),
            LoadOptions {
                concurrency: self.plan.concurrency,
                nodes: self.cluster.serving().iter().map(|name| name.as_str().into()).collect(),
                op_timeout: self.plan.op_timeout,
            },
            Arc::clone(self.recorder),
            Arc::new(WithConnectLimit(
                self.plan.connect_timeout,
                opener::for_limits(self.plan, proxied::through(self.proxy, self.plan.concurrency, clients)),
            )),
            rng,
        );
        load.use_clients(self.plan.first_clients);
        load.keeps_answered_clients = self.plan.has_http_client() && self.scenarios.is_none();
        load
    }

    /// Gives the load the bursts of new connections that the service takes before any fault.
    pub(super) async fn measure_bursts(&self, load: &mut Load) {
        let Some(read) = Bursts::read_of(self.plan) else { return };
        let mut patient = self.plan.clone();
        patient.options.op_timeout = BURST_TIMEOUT;
        let clients = RunClients::new(&patient, self.cluster, self.links, self.recorder.beside("nodes"));
        let clients = proxied::through(self.proxy, self.plan.concurrency, Arc::new(clients));
        let opener = Arc::new(WithConnectLimit(BURST_TIMEOUT, clients));
        tokio::select! {
            biased;
            () = self.interrupt.raised() => {}
            bursts = Bursts::measure(self.plan, read, self.addresses(), opener, self.recorder) => load.bursts = bursts,
        }
        let Some(bursts) = &load.bursts else { return };
        load.lockout = bursts.are_limited().then(Default::default);
        let is_of_others =
            |node: &String| self.plan.target.roles().iter().any(|role| !role.is_own && role.has(node));
        let own_nodes = self.plan.nodes.iter().filter(|node| !is_of_others(node));
        let mut test = self.runner.parts.connections();
        test.own_nodes = own_nodes.cloned().collect();
        test.follows_every_fault = self.plan.has_own_code() && bursts.have_room();
    }
}
