//! The fields `restart` and `restart_delay` of a node, a process or a role.

use std::time::Duration;

use workloads::internal::{Field, FileError};

use crate::adapter::service::RestartPolicy;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum When {
    Never,
    OnFailure,
    Always,
}

/// The names that Docker Compose uses.
const NAMES: &[(&str, When)] = &[
    ("no", When::Never),
    ("on-failure", When::OnFailure),
    ("always", When::Always),
    ("unless-stopped", When::Always),
];

/// The fields as they are written. One that is absent is inherited.
#[derive(Clone, Copy, Debug, Default)]
pub struct Restart {
    when: Option<When>,
    delay: Option<Duration>,
}

impl Restart {
    pub(super) fn read(table: &Field) -> Result<Self, FileError> {
        Ok(Restart {
            when: table.optional("restart", |field| field.choice(NAMES))?,
            delay: table.duration_of("restart_delay", durations::TIMEOUT)?,
        })
    }

    pub(super) fn or(self, inherited: Restart) -> Self {
        Restart { when: self.when.or(inherited.when), delay: self.delay.or(inherited.delay) }
    }

    pub(super) fn policy(self) -> Option<RestartPolicy> {
        let when = self.when.filter(|when| *when != When::Never)?;
        Some(RestartPolicy { after_success: when == When::Always, delay: self.delay })
    }
}
