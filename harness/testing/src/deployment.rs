//! One running system, which tests use in turn.

use std::fmt::Display;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::{self, ThreadId};

use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::answers::Endpoint;
use crate::link::{CALL_LIMIT, CallError, END_LIMIT, Link, lock};
use crate::options::Options;

const PROTOCOL: u32 = 1;
pub(crate) const HEADING: &str = "Stormglass";

#[derive(Debug)]
pub(crate) struct Deployment {
    pub(crate) link: Link,
    pub(crate) nodes: Vec<String>,
    holder: Mutex<Option<ThreadId>>,
    released: Condvar,
}

#[derive(Deserialize)]
struct Started {
    nodes: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Judgement {
    pub(crate) passed: bool,
    pub(crate) text: String,
    pub(crate) excusable: bool,
    pub(crate) warnings: Vec<String>,
    pub(crate) summary: Option<String>,
}

impl Deployment {
    pub(crate) fn start(options: &Options) -> Result<Arc<Self>, CallError> {
        let link = Link::open(options.command())?;
        let request = json!({"op": "start", "protocol": PROTOCOL, "watch": runner().as_slice()});
        let Started { nodes } = link.call(request, CALL_LIMIT)?;
        Ok(Arc::new(Deployment { link, nodes, holder: Mutex::default(), released: Condvar::new() }))
    }

    #[track_caller]
    pub(crate) fn endpoint(&self, name: Option<&str>) -> Endpoint {
        or_fail(self.link.call(json!({"op": "address", "name": name}), CALL_LIMIT))
    }

    /// Sends `end` or `stop`. It never panics, because it runs during clean-up.
    pub(crate) fn judge(&self, request: Json) -> Judgement {
        let answer = self.link.call(request, END_LIMIT);
        answer.unwrap_or_else(|error| Judgement {
            passed: false,
            text: error.to_string(),
            ..Judgement::default()
        })
    }
}

/// The right to use a deployment. Unlike the guard of a mutex, it can move between threads and tasks.
#[derive(Debug)]
pub(crate) struct Turn(pub(crate) Arc<Deployment>);

impl Turn {
    #[track_caller]
    pub(crate) fn take(deployment: &Arc<Deployment>) -> Self {
        let caller = Some(thread::current().id());
        let mut holder = lock(&deployment.holder);
        assert!(*holder != caller, "stormglass: this test has the deployment already; call `begin` once");
        while holder.is_some() {
            holder = deployment.released.wait(holder).unwrap_or_else(PoisonError::into_inner);
        }
        *holder = caller;
        Turn(Arc::clone(deployment))
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        *lock(&self.0.holder) = None;
        self.0.released.notify_one();
    }
}

/// Finds Cargo or nextest, whose test binaries outlive them after SIGKILL. Another parent may exit on purpose.
fn runner() -> Option<u32> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim();
    let name = std::fs::read_to_string(format!("/proc/{parent}/comm")).ok()?;
    parent.parse().ok().filter(|_| name.starts_with("cargo"))
}

/// Fails the test at the user's line, which a closure would lose.
#[track_caller]
pub(crate) fn or_fail<T>(result: Result<T, impl Display>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("stormglass: {error}"),
    }
}
