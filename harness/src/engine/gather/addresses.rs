//! Sees whether a balancer takes every new connection again. Clients that keep theirs drift to the servers that work.

use std::time::Duration;

use results::internal::{FailingAddress, Sought};
use targets::endpoints::System;
use targets::internal::{Connected, SoundAddress};
use tokio::time::sleep;

use super::{Claim, Extension, HealedRun, Inquiry, waits};
use crate::engine::load::{Load, LoadError};

const PAUSE: Duration = Duration::from_secs(1);

/// The series of connections to one address.
struct Series<'a> {
    run: HealedRun<'a>,
    system: &'a System,
    address: &'a SoundAddress,
    /// In the time of the history, like `last_began`.
    deadline: u64,
    last_began: u64,
    all: Vec<Connected>,
}

impl Inquiry for Series<'_> {
    /// Another series.
    type Need = ();

    const EXTENSIONS: &'static [Extension] = &[];

    fn claim(&mut self) -> Claim<()> {
        let is_flawless = self.all.last().is_some_and(|last| last.errors.is_empty());
        let is_over = self.last_began >= self.deadline && self.all.len() > 1;
        if is_flawless || is_over { Claim::Settled } else { Claim::Open(()) }
    }

    async fn serve(&mut self, (): (), _: &mut Load) -> Result<(), LoadError> {
        if !self.all.is_empty() {
            sleep(PAUSE).await;
        }
        self.last_began = self.run.recorder.now();
        self.all.extend(self.run.unless_interrupted(self.system.sample(self.address)).await);
        Ok(())
    }

    fn extend(&mut self, _: Duration, _: Extension) {}
}

impl HealedRun<'_> {
    /// Records an address that still fails many connections at `deadline`, in two series in a row.
    pub(in crate::engine) async fn sample_addresses(
        self,
        system: &System,
        deadline: u64,
        load: &mut Load,
    ) -> Result<(), LoadError> {
        for address in &system.sound_addresses() {
            let mut series = Series { run: self, system, address, deadline, last_began: 0, all: Vec::new() };
            self.gather(&mut series, load).await?;
            let [.., earlier, last] = series.all.as_slice() else { continue };
            if earlier.fails_often() && last.fails_often() && !self.interrupt.is_raised() {
                let failing = FailingAddress {
                    address: address.address.clone(),
                    tried: last.tried,
                    failed: last.errors.len(),
                    error: last.errors.last().cloned().unwrap_or_default(),
                    usual_percent: 0,
                };
                let seconds = self.plan.recovery_limit.max(self.plan.slow_limit).as_secs_f64();
                waits::record(self.recorder, Some(seconds), Sought::Address(failing));
            }
        }
        Ok(())
    }
}
