//! The first contact with servers that may still be starting.

use futures_util::future::join_all;

use super::contact::diagnose_tls;
use super::login::Login;
use super::options::Store;
use super::probe_etcd;
use super::probe_redis::{Session, monitored_names};
use super::report::{Problem, Report, within};
use super::settings::Access;
use super::survey::{Survey, peers};
use super::system::System;

/// Why a system that starts cannot be used.
pub(crate) enum Obstacle {
    /// A server does not answer, or does not know the others.
    Starting(String),
    /// The login or an option is wrong.
    Refused(String),
}

impl System {
    /// Succeeds if a server answers and none refuses the login. The error has the address of one that does not answer.
    pub(crate) async fn check_login(&self, servers: &[String]) -> Result<(), (String, Obstacle)> {
        let checked = self.check_access(self.access(), servers).await;
        match self.fallback() {
            Some(fallback) if checked.is_err() => self.check_access(fallback, servers).await.or(checked),
            _ => checked,
        }
    }

    async fn check_access(&self, access: &Access, servers: &[String]) -> Result<(), (String, Obstacle)> {
        let mut survey = Survey::new(&access.store, self.limit());
        let reports = survey.ask(peers(servers.iter().cloned())).await;
        let mut problems =
            Vec::from_iter(survey.problems.into_iter().map(|(peer, problem)| (peer.address, problem)));
        for (address, problem) in &mut problems {
            diagnose_tls(address, problem, access.login.tls).await;
        }
        // The member list needs no login in some versions.
        if let (Store::Etcd(etcd), Some(Report { address, .. })) = (&access.store, reports.first()) {
            let read = within(self.limit(), etcd.count_keys(address)).await;
            problems.extend(read.err().map(|error| (address.clone(), probe_etcd::problem(error))));
        }
        match problems.into_iter().max_by_key(|(_, problem)| matches!(problem, Problem::Refused { .. })) {
            // The remedy is that for endpoints.
            Some((address, Problem::Refused { cause, .. })) => Err((address, Obstacle::Refused(cause))),
            Some((address, Problem::Down(text))) if reports.is_empty() => {
                Err((address, Obstacle::Starting(text)))
            }
            _ => Ok(()),
        }
    }

    /// Returns the names of the primaries that a Sentinel monitors. An empty `password` means none.
    pub(crate) async fn monitored_names(
        &self,
        sentinel: &str,
        password: &str,
    ) -> Result<Vec<String>, Obstacle> {
        let password = Some(password.to_owned()).filter(|password| !password.is_empty());
        let login = Login { user: None, password, database: 0, ..self.login().clone() };
        let dialer = login.dialer().map_err(Obstacle::Refused)?;
        let session = Session::open(&dialer, sentinel, self.limit()).await;
        let names = monitored_names(&mut session.map_err(|problem| obstacle(sentinel, &problem))?).await;
        if names.is_empty() {
            return Err(Obstacle::Starting(format!("the Sentinel {sentinel} monitors no primary")));
        }
        Ok(names)
    }

    /// Tests whether all servers answer and know each other. The first contact remembers only those that do.
    pub(crate) async fn check_started(
        &self,
        servers: &[String],
        sentinels: &[String],
    ) -> Result<(), Obstacle> {
        let Access { store, sentinels: monitors, .. } = self.access();
        let mut survey = Survey::new(store, self.limit());
        // Without --opt sentinel, the refusal of a Sentinel names the option.
        let unnamed = sentinels.iter().filter(|_| monitors.is_none());
        let reports = survey.ask(peers(servers.iter().chain(unnamed).cloned())).await;
        let problems = survey.problems.iter().map(|(peer, problem)| (&peer.address, problem));
        if let Some((address, problem)) = problems.max_by_key(|(_, it)| matches!(it, Problem::Refused { .. }))
        {
            return Err(obstacle(address, problem));
        }
        if let Some(report) = reports.iter().find(|report| report.degraded) {
            return Err(Obstacle::Starting(format!("{} has not joined the other servers", report.address)));
        }
        let Some(monitors) = monitors else { return Ok(()) };
        if sentinels.is_empty() {
            return Err(Obstacle::Starting("no container runs a Sentinel; omit --opt sentinel".to_owned()));
        }
        let mut monitors = monitors.clone();
        let mut views = join_all(sentinels.iter().map(|address| monitors.view(address, self.limit()))).await;
        if views.iter().all(Result::is_err) && monitors.dialer.password.is_none() {
            // Sentinels often have the password of the servers.
            monitors.dialer.password.clone_from(&self.login().password);
            let again = join_all(sentinels.iter().map(|address| monitors.view(address, self.limit()))).await;
            if again.iter().any(Result::is_ok) {
                views = again;
            }
        }
        for (address, view) in sentinels.iter().zip(views) {
            let view = view.map_err(|problem| obstacle(address, &problem))?;
            if view.servers.len() < servers.len() || view.sentinels.len() + 1 < sentinels.len() {
                return Err(Obstacle::Starting(format!(
                    "the Sentinel {address} knows {} of {} servers and {} of {} Sentinels",
                    view.servers.len(),
                    servers.len(),
                    view.sentinels.len() + 1,
                    sentinels.len()
                )));
            }
        }
        Ok(())
    }
}

fn obstacle(address: &str, problem: &Problem) -> Obstacle {
    let text = format!("{address}: {}", problem.text());
    match problem {
        Problem::Down(_) => Obstacle::Starting(text),
        Problem::Refused { .. } => Obstacle::Refused(text),
    }
}
