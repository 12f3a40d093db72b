//! Keeps one agent beside a member. The agent ends with the container or pod, and another follows after each start.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use super::AttachError;
use super::platform::{Duty, Member, Platform, Profiles};
use crate::agent::prober::PORT_TAKEN;
use crate::agent::sidecar_args::HINDERED;
use crate::agent::{AgentError, AgentNode};
use crate::nodes::Node;
use crate::nodes::process::log_tail;

/// A platform reports the end of a container up to this long after its agent has ended with it.
const REPORT_DELAY: Duration = Duration::from_secs(3);
/// On a busy cluster, `kubectl exec` alone can take half of this.
const HELLO_LIMIT: Duration = Duration::from_secs(60);
/// After this many failed starts in a row, the node is lost.
pub(super) const MAX_STARTS: u32 = 4;
/// If an agent has worked before, the starts also go on for this long.
const ATTACH_LIMIT: Duration = Duration::from_secs(60);
/// After this many agents have ended beside one container that kept running, the node is lost.
const MAX_LOSSES: u32 = 5;
/// A custom profile can forbid an agent to start, or kill it later. It is suspected after this many failed starts in a
/// row, or as many losses.
pub(super) const FAILURES_UNDER_PROFILE: u32 = 2;

#[derive(Clone, Default)]
pub(super) enum Attachment {
    #[default]
    Absent,
    /// The agent, with the [`Sidecar::subject`] that it has joined.
    Agent(String, Arc<AgentNode>),
    /// The first agent cannot come until the user changes something.
    Refused(String),
    /// No agent will come.
    Failed(String),
}

impl Attachment {
    /// Returns why no agent will come.
    pub(super) fn error(&self) -> Option<AttachError> {
        match self {
            Attachment::Refused(reason) => Some(AttachError::Refused(reason.clone())),
            Attachment::Failed(reason) => Some(AttachError::Failed(reason.clone())),
            Attachment::Absent | Attachment::Agent(..) => None,
        }
    }
}

/// Decides whether another agent is started.
#[derive(Default)]
struct Attempts {
    has_worked: bool,
    /// The failed starts since the last agent, with the time of the first.
    failures: Option<(u32, Instant)>,
    present: OfContainer,
}

/// What has happened beside the present container.
#[derive(Default)]
struct OfContainer {
    /// The failed starts since the last agent.
    failures: u32,
    /// The agents that have ended.
    losses: u32,
    suspects_profile: bool,
}

impl Attempts {
    fn profiles(&self) -> Profiles {
        if self.present.suspects_profile { Profiles::Standard } else { Profiles::All }
    }

    fn note_new_subject(&mut self) {
        self.present = OfContainer::default();
    }

    fn note_start(&mut self) {
        self.has_worked = true;
        self.failures = None;
        self.present.failures = 0;
    }

    /// Notes that an agent lacks a permission.
    fn note_hindrance(&mut self) {
        self.present.suspects_profile = true;
    }

    /// Returns whether waiting cannot help. After a failed start, the agent that is in the way may be this run's.
    fn is_refused(&self, error: &AttachError) -> bool {
        matches!(error, AttachError::Refused(_)) && !self.has_worked && self.failures.is_none()
    }

    /// Returns the last state, if no further agent is started.
    fn note_failure(&mut self, error: &AttachError) -> Option<Attachment> {
        self.present.failures += 1;
        self.present.suspects_profile |= self.present.failures >= FAILURES_UNDER_PROFILE;
        let (count, since) = self.failures.get_or_insert((0, Instant::now()));
        *count += 1;
        if *count < MAX_STARTS || self.has_worked && since.elapsed() < ATTACH_LIMIT {
            return None;
        }
        Some(match error {
            AttachError::Refused(reason) if !self.has_worked => Attachment::Refused(reason.clone()),
            _ => Attachment::Failed(format!("{count} starts of a sidecar failed; the last: {error}")),
        })
    }

    /// Like [`note_failure`](Self::note_failure), for an agent that has ended before its container.
    fn note_loss(&mut self, node: &str, reason: &str) -> Option<Attachment> {
        self.present.losses += 1;
        let losses = self.present.losses;
        self.present.suspects_profile |= losses >= FAILURES_UNDER_PROFILE;
        let message = format!("the sidecar of {node} has ended {losses} times; the last: {reason}");
        (losses >= MAX_LOSSES).then_some(Attachment::Failed(message))
    }
}

pub(super) struct Sidecar {
    pub(super) duty: Duty,
    pub(super) attachment: watch::Sender<Attachment>,
}

impl Sidecar {
    pub(super) fn new(duty: Duty) -> Self {
        Sidecar { duty, attachment: watch::Sender::default() }
    }

    /// Identifies what the agent joins, if that exists now.
    pub(super) fn subject(&self, member: &Member) -> Option<String> {
        match self.duty.processes {
            true => member.is_running.then(|| member.life.clone()),
            false => member.namespace.clone(),
        }
    }

    /// Returns the agent, if one is beside the member as it is now.
    pub(super) fn agent(&self, member: &Member) -> Option<Arc<AgentNode>> {
        let Attachment::Agent(subject, agent) = &*self.attachment.borrow() else { return None };
        (agent.is_connected() && self.subject(member).as_ref() == Some(subject)).then(|| Arc::clone(agent))
    }

    /// Attaches agents until one cannot be attached. `changed` is notified whenever one comes or goes.
    pub(super) async fn keep(
        &self,
        node: &str,
        platform: &dyn Platform,
        mut members: watch::Receiver<Member>,
        errors: &Path,
        changed: &Notify,
    ) {
        let mut attempts = Attempts::default();
        let mut last_subject = None;
        loop {
            let present =
                members.wait_for(|member| self.subject(member).is_some()).await.map(|it| it.clone());
            let Ok(member) = present else { return };
            let subject = self.subject(&member);
            if std::mem::replace(&mut last_subject, subject.clone()) != subject {
                attempts.note_new_subject();
            }
            let mut ending = members.clone();
            let mut ended = std::pin::pin!(async {
                let _ = ending.wait_for(|member| self.subject(member) != subject).await;
            });
            let attached = tokio::select! {
                attached = self.attach(node, platform, &member, &mut attempts, errors) => attached,
                () = &mut ended => continue,
            };
            let outcome = match attached {
                Ok(agent) => {
                    attempts.note_start();
                    let attachment =
                        Attachment::Agent(subject.clone().unwrap_or_default(), Arc::clone(&agent));
                    self.attachment.send_replace(attachment);
                    changed.notify_one();
                    let loss = tokio::select! {
                        loss = agent.lost() => Some(loss),
                        () = &mut ended => None,
                    };
                    self.attachment.send_replace(Attachment::Absent);
                    changed.notify_one();
                    let Some(loss) = loss else { continue };
                    Ok(loss)
                }
                Err(error) if attempts.is_refused(&error) => {
                    self.attachment.send_replace(Attachment::Refused(error.to_string()));
                    return;
                }
                Err(error) => Err(error),
            };
            if timeout(REPORT_DELAY, &mut ended).await.is_ok() {
                continue;
            }
            let last = match outcome {
                Ok(loss) => {
                    tracing::warn!(node, reason = loss.reason, "an agent has ended");
                    attempts.note_loss(node, &loss.reason)
                }
                Err(error) => {
                    tracing::warn!(node, %error, "cannot attach an agent");
                    attempts.note_failure(&error)
                }
            };
            if let Some(last) = last {
                self.attachment.send_replace(last);
                return;
            }
        }
    }

    async fn attach(
        &self,
        node: &str,
        platform: &dyn Platform,
        member: &Member,
        attempts: &mut Attempts,
        errors: &Path,
    ) -> Result<Arc<AgentNode>, AttachError> {
        let profiles = attempts.profiles();
        let pipe = platform.open_agent(node, member, self.duty, profiles, errors).await?;
        let agent = greet(pipe, node, errors).await?;
        // An agent holds the port until it ends, which makes it a lock that no dead run can keep.
        if agent.hello().facts[PORT_TAKEN] == true {
            let _ = agent.shut_down().await;
            return Err(AttachError::Refused(format!(
                "another run is testing {node}; wait until it has ended"
            )));
        }
        let has_custom_profile = member.has_custom_profile && profiles == Profiles::All;
        if has_custom_profile && agent.hello().facts[HINDERED] == true {
            attempts.note_hindrance();
            let _ = agent.shut_down().await;
            return Err(AttachError::Failed(format!(
                "the security profile of {node} forbids the agent's faults"
            )));
        }
        Ok(Arc::new(agent))
    }
}

/// Waits for the first message of an agent.
pub(super) async fn greet(
    pipe: crate::agent::Pipe,
    node: &str,
    errors: &Path,
) -> Result<AgentNode, AttachError> {
    // The platform reports the exits of the container.
    let greeted = AgentNode::attach_within(HELLO_LIMIT, pipe, node, Arc::new(|_, _, _| {})).await;
    greeted.map_err(|error| {
        if let AgentError::Version { theirs, .. } = &error {
            return AttachError::Refused(format!(
                "the sidecar of {node} has Stormglass {theirs}; --agent-image must name an image of this version"
            ));
        }
        match log_tail(errors) {
            said if said.is_empty() => AttachError::Failed(error.to_string()),
            said => AttachError::Failed(format!("{error}; its standard error:\n{said}")),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed() -> AttachError {
        AttachError::Failed("timeout".to_owned())
    }

    #[test]
    fn a_first_start_is_repeated_a_few_times_unless_it_is_refused() {
        let refused = AttachError::Refused("another run".to_owned());
        let mut attempts = Attempts::default();
        assert!(attempts.is_refused(&refused) && !attempts.is_refused(&failed()));
        for _ in 1..MAX_STARTS {
            assert!(attempts.note_failure(&failed()).is_none());
        }
        assert!(!attempts.is_refused(&refused));
        let error = attempts.note_failure(&failed()).and_then(|last| last.error()).unwrap();
        assert_eq!(error.to_string(), "4 starts of a sidecar failed; the last: timeout");
    }

    #[test]
    fn agents_that_keep_ending_lose_the_node() {
        let mut attempts = Attempts::default();
        let is_lost = (0..MAX_LOSSES).map(|_| {
            attempts.note_start();
            attempts.note_loss("db-1", "closed").is_some()
        });
        assert_eq!(Vec::from_iter(is_lost), [false, false, false, false, true]);
    }

    #[test]
    fn a_profile_is_left_out_after_two_failed_starts_in_a_row() {
        let mut attempts = Attempts::default();
        attempts.note_failure(&failed());
        attempts.note_start();
        attempts.note_failure(&failed());
        assert_eq!(attempts.profiles(), Profiles::All);
        attempts.note_failure(&failed());
        attempts.note_start();
        assert_eq!(attempts.profiles(), Profiles::Standard);
    }

    #[test]
    fn a_profile_is_left_out_after_two_losses() {
        let mut attempts = Attempts::default();
        for expected in [Profiles::All, Profiles::Standard] {
            attempts.note_start();
            attempts.note_loss("db-1", "closed");
            assert_eq!(attempts.profiles(), expected);
        }
    }

    #[test]
    fn a_profile_that_hinders_is_left_out_until_the_next_container() {
        let mut attempts = Attempts::default();
        attempts.note_hindrance();
        assert_eq!(attempts.profiles(), Profiles::Standard);
        attempts.note_new_subject();
        assert_eq!(attempts.profiles(), Profiles::All);
    }
}
