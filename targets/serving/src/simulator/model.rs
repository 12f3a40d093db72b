//! What the simulator needs to know about a server, beyond its [`Core`].

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::core::{Core, Now};
use crate::describe::{split_type, variant};
use crate::identity::{Identity, NodeId};
use crate::server::NodeArgs;

/// A core that can run in a [`World`](super::World). It takes the same command line as its process.
pub trait Simulated: Core {
    /// The command line.
    type Args: clap::Args + Send;
    /// The contents of a disk. The default is an empty disk.
    type Disk: Default + Send;

    /// Whether the core wants to [`notice`](Self::notice) connections.
    #[doc(hidden)]
    const TAKES_NOTICES: bool = false;

    /// Whether its facts are described without a journal too, because that costs little.
    #[doc(hidden)]
    const ALWAYS_DESCRIBES_FACTS: bool = false;

    /// Returns the options that all servers share.
    fn node(args: &Self::Args) -> &NodeArgs;

    /// Creates the core of a server that starts with this disk.
    ///
    /// # Errors
    /// Returns why the server exits instead.
    fn recover(args: &Self::Args, identity: &Identity, disk: &Self::Disk, seed: u64) -> Result<Self, String>;

    /// Applies a write to a disk.
    fn apply(disk: &mut Self::Disk, write: Self::Write);

    /// Applies what a crash at [`Stage::Halfway`] leaves of a write.
    fn apply_half(_disk: &mut Self::Disk, _write: Self::Write) {}

    /// Returns whether the storage fsyncs after these writes.
    fn syncs(_args: &Self::Args, _writes: &[Self::Write]) -> bool {
        true
    }

    /// Returns whether a power failure keeps these writes together or not at all.
    #[doc(hidden)]
    fn is_atomic(_writes: &[Self::Write]) -> bool {
        true
    }

    /// Takes an event that is no [`Input`](crate::Input). A flush follows.
    #[doc(hidden)]
    fn notice(&mut self, _now: Now, _notice: Notice) {}

    /// Returns whether the server continues after a failed fsync.
    fn ignores_failed_fsync(_args: &Self::Args) -> bool {
        false
    }

    /// Lets the core hit the failpoints of its storage.
    fn reach(&self, _stage: Stage, _write: &Self::Write) {}

    /// Summarizes the state. This is called after every flush, so it must be cheap.
    fn observe(&self) -> Observation;

    /// Returns whether the server believes that it leads, in the term that it [observes](Self::observe).
    #[doc(hidden)]
    fn leads(&self) -> bool {
        false
    }

    /// Calls `visit` with the length and the deadline of each timer that is set.
    #[doc(hidden)]
    fn visit_timers(&self, _visit: &mut dyn FnMut(Duration, Duration)) {}

    /// Returns the facts that the core has established since the last call.
    fn take_facts(&mut self) -> Vec<Fact> {
        Vec::new()
    }

    /// The same for facts that count only once all writes so far are durable.
    #[doc(hidden)]
    fn take_provisional_facts(&mut self) -> Vec<Fact> {
        Vec::new()
    }

    /// Describes a message for the diagram. The first word is its type.
    #[doc(hidden)]
    fn describe_message(&self, message: &Self::Message) -> String {
        format!("{message:?}")
    }

    /// Describes a client's request for the diagram.
    #[doc(hidden)]
    fn describe_request(request: &Self::Request) -> String {
        format!("{request:?}")
    }

    /// Returns the type and the content of a message. A server whose types can have several words overrides this.
    #[doc(hidden)]
    fn split_message(&self, message: &Self::Message) -> (String, String) {
        split_type(&self.describe_message(message))
    }

    /// Returns only the type, by which a shuffle tells steps apart. It is called for every message.
    #[doc(hidden)]
    fn message_type<'a>(&self, message: &'a Self::Message) -> Cow<'a, str> {
        variant(message).into()
    }

    /// The same for a write.
    #[doc(hidden)]
    fn write_type(write: &Self::Write) -> String {
        variant(write)
    }

    /// Returns the type and the content of a client's request.
    #[doc(hidden)]
    fn split_request(request: &Self::Request) -> (String, String) {
        split_type(&Self::describe_request(request))
    }

    /// Returns whether a response may report that its request took effect.
    #[doc(hidden)]
    fn is_success(_response: &Self::Response) -> bool {
        true
    }

    /// Describes a response for the diagram.
    #[doc(hidden)]
    fn describe_response(response: &Self::Response) -> String {
        format!("{response:?}")
    }

    /// Says what the server did to establish a fact that it has just returned, as in `committed transaction 7`.
    /// The verb must also fit after `had`.
    #[doc(hidden)]
    fn describe_fact(&self, _fact: &Fact) -> String {
        String::new()
    }

    /// Spells the value of a fact that it has just returned.
    #[doc(hidden)]
    fn describe_value(&self, _fact: &Fact) -> Option<String> {
        None
    }

    /// Returns a mistake that the server has made since the last call, and that no client can see.
    #[doc(hidden)]
    fn take_warning(&mut self) -> Option<String> {
        None
    }

    /// Returns the state as at most a few dozen named values. The diagram marks changes of `role` and `term`.
    #[doc(hidden)]
    fn state(&self) -> Vec<(String, String)> {
        Vec::new()
    }
}

/// An event that only some servers care about.
#[derive(Clone, Copy, Debug)]
pub enum Notice {
    /// The server has started.
    Started,
    /// The fsync whose end is the next input has failed.
    FsyncFailed,
    /// The peer runs, and the links to and from it are open.
    Connected(NodeId),
    /// That is no longer so.
    Disconnected(NodeId),
}

/// The payload with which a core unwinds to end something, with the reason.
pub(crate) enum Abort {
    Server(String),
    /// The server stops because its disk has failed, which a disk fault excuses.
    Storage(String),
    /// Nothing that the simulation did from here on would mean anything.
    Run(String),
}

/// A point in the life of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// Nothing is written yet.
    BeforeWrite,
    /// A write that changes two files has changed one.
    Halfway,
    /// The write is in the page cache.
    BeforeFsync,
    /// The write is durable, and the core does not know that yet.
    AfterFsync,
}

/// A summary of a server's state, from which a search tells new states of the cluster from known ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Observation {
    /// The role, and anything else that has few values and changes rarely.
    pub role: u64,
    /// The term, epoch or view.
    pub term: u64,
    /// The term of the last log entry.
    pub last_term: u64,
    /// The length of the log.
    pub last: u64,
    /// The length of the committed part of the log.
    pub committed: u64,
}

/// Something on which all servers must agree for ever, such as the leader of a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fact {
    /// The words before `key`, such as `the leader of term`.
    pub subject: &'static str,
    /// The term, index or instance.
    pub key: u64,
    /// A hash of what the server believes.
    pub value: u64,
}

/// The value and the deed of each fact that a core has stated since the simulator last took its facts.
#[derive(Default)]
pub(crate) struct FactWords(BTreeMap<(&'static str, u64, u64), (String, String)>);

impl FactWords {
    pub(crate) fn insert(&mut self, fact: Fact, value: String, deed: String) {
        self.0.insert((fact.subject, fact.key, fact.value), (value, deed));
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(crate) fn value(&self, fact: &Fact) -> Option<String> {
        self.0.get(&(fact.subject, fact.key, fact.value)).map(|(value, _)| value.clone())
    }

    pub(crate) fn deed(&self, fact: &Fact) -> String {
        self.0.get(&(fact.subject, fact.key, fact.value)).map(|(_, deed)| deed.clone()).unwrap_or_default()
    }
}
