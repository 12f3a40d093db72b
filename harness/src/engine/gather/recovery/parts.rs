//! Sends what the claims of the parts need, once every client is served.

use std::time::Duration;

use results::internal::{
    Asking, Awaited, ClientsSeen, ConnectionDoubt, OpenCall, PartsNeed, Questions, forgotten_calls,
};
use results::nemesis::NemesisLog;
use workloads::generator::per_second;
use workloads::{Generator, GeneratorExt};

use super::RecoveryPhase;
use super::bursts::Ending;
use super::rare_reads::WithRareReads;
use super::until_settled::{Claims, UntilSettled};
use crate::engine::gather::first_reads::RareRead;
use crate::engine::gather::{Claim, Extension, HealedRun, Inquiry};
use crate::engine::load::backlog::HeldBack;
use crate::engine::load::{Load, LoadError, Renewal};

/// A closed connection keeps its port for a minute. At this pace, they take less than half of the ports.
const BETWEEN_CONNECTIONS: Duration = Duration::from_millis(5);
const AFTER_CLOSING: Duration = Duration::from_millis(50);

struct Parts<'a> {
    phase: &'a RecoveryPhase<'a>,
    claims: Claims<'a>,
    asking: Asking<'a>,
    requests: WithRareReads<'a, HeldBack<Box<dyn Generator>>>,
    seen: &'a mut ClientsSeen,
    /// Those that may explain the open calls.
    faults: NemesisLog,
    has_fewer_clients: bool,
    connects_anew: bool,
}

impl Parts<'_> {
    /// Returns whether the clients may now give up their connections, to try their changes on new ones too.
    async fn send_bursts(&mut self, load: &mut Load) -> Result<bool, LoadError> {
        let Some(mut bursts) = load.bursts.take() else { return Ok(true) };
        let ending = super::bursts::repeat(self.phase.run, &mut bursts, &mut self.requests, load).await?;
        load.bursts = Some(bursts);
        let Ending::Served(doubt) = ending else { return Ok(false) };
        self.seen.connection_doubt = doubt;
        Ok(matches!(doubt, None | Some(ConnectionDoubt::Cramped)))
    }

    fn note_open_calls(&mut self, timed_out_by: u64) {
        let mut calls = self.claims.open_calls();
        self.faults = self.claims.faults_of(&calls);
        let forgotten = forgotten_calls(&calls, &self.faults).into_iter();
        let young: Vec<OpenCall> = forgotten.filter(|call| call.span.1 > timed_out_by).cloned().collect();
        calls.retain(|call| !young.contains(call));
        self.seen.open_calls = calls;
    }
}

impl Inquiry for Parts<'_> {
    type Need = PartsNeed;

    const EXTENSIONS: &'static [Extension] =
        &[Extension::IdleMachineAndTimeout, Extension::FewerClients, Extension::SlowSystem];

    fn claim(&mut self) -> Claim<PartsNeed> {
        let recorder = self.phase.run.recorder;
        match recorder.ledger(|ledger| self.asking.next(ledger, recorder.now(), self.seen)).flatten() {
            Some(need) => Claim::Open(need),
            None if self.seen.has_broken_part(&self.faults) => Claim::Broken(Awaited::Recovery),
            None => Claim::Settled,
        }
    }

    async fn serve(&mut self, need: PartsNeed, load: &mut Load) -> Result<(), LoadError> {
        let HealedRun { plan, recorder, .. } = self.phase.run;
        match need {
            PartsNeed::Requests { until } => {
                let limit = Duration::from_nanos(until.saturating_sub(recorder.now()));
                let mut requests = UntilSettled::new(&mut self.requests, self.claims, until);
                if self.connects_anew {
                    self.phase.run_for(limit, load, &mut requests.delay(BETWEEN_CONNECTIONS), None).await
                } else {
                    self.phase.run_for(limit, load, &mut requests, None).await
                }
            }
            PartsNeed::NewConnections { count, within } => {
                if !self.send_bursts(load).await? || Renewal::constant(plan).is_none() {
                    return Ok(());
                }
                load.renewal = Renewal::constant(plan).unwrap_or_default();
                load.replace_clients()?;
                load.close_clients();
                // A server that limits its connections must first notice that they are gone.
                tokio::time::sleep(AFTER_CLOSING).await;
                self.connects_anew = true;
                recorder.count_new_connections();
                self.requests.doubt_again();
                let requests = (&mut self.requests).limit(count);
                self.phase.run_for(within, load, &mut requests.delay(BETWEEN_CONNECTIONS), None).await
            }
            PartsNeed::OpenCalls { timed_out_by } => {
                self.note_open_calls(timed_out_by);
                Ok(())
            }
            PartsNeed::SlowRequests { count, rate } => {
                let interval = per_second(rate);
                tokio::time::sleep(interval).await;
                let limit = interval * count as u32 + plan.op_timeout;
                self.phase
                    .run_for(limit, load, &mut (&mut self.requests).limit(count).delay(interval), None)
                    .await
            }
        }
    }

    fn extend(&mut self, more: Duration, how: Extension) {
        self.asking = Asking::new(self.claims.questions, more, self.phase.run.recorder.now());
        self.has_fewer_clients |= how == Extension::FewerClients;
    }
}

impl RecoveryPhase<'_> {
    /// Puts what the parts have shown into `seen`. Returns the faults that may explain its open calls.
    pub(super) async fn await_parts(
        &self,
        load: &mut Load,
        generator: Box<dyn Generator>,
        exempt: &[String],
        limit: Duration,
        seen: &mut ClientsSeen,
    ) -> Result<NemesisLog, LoadError> {
        let HealedRun { plan, runner, recorder, .. } = self.run;
        let doubts_reads = plan.has_own_code() && RareRead::of(plan).is_some();
        // Without bursts before the faults, a limit on connections would look like a defect. A simulation has none.
        let is_simulated = plan.backend.kind().has_virtual_time();
        let doubts_connections = load.bursts.is_some() || is_simulated && Renewal::constant(plan).is_some();
        let may_hide_processes = plan.has_own_code() || plan.has_http_client();
        seen.has_kept_connections = may_hide_processes && !doubts_connections;
        let questions = Questions {
            exempt,
            rate: plan.rate,
            time_limit: plan.time_limit,
            doubts_reads,
            doubts_connections,
        };
        let claims = Claims { run: self.run, questions };
        let mut inquiry = Parts {
            phase: self,
            claims,
            asking: Asking::new(questions, limit, recorder.now()),
            requests: WithRareReads::new(HeldBack::new(generator, plan, &runner.parts, 0), claims),
            seen,
            faults: NemesisLog::default(),
            has_fewer_clients: false,
            connects_anew: false,
        };
        self.run.gather(&mut inquiry, load).await?;
        let Parts { seen, faults, has_fewer_clients, .. } = inquiry;
        if has_fewer_clients && !seen.has_broken_part(&faults) {
            seen.served_after_shedding = Some(plan.first_clients);
        }
        Ok(faults)
    }
}
