//! What results know about each class of faults.

/// What a fault does to the servers on its nodes, for as long as it lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// They end at once, and restart when the fault is healed.
    Stops,
    /// They answer nothing, and keep their state.
    Freezes,
    /// They may go on serving.
    Other,
}

/// A class of faults, as a history names it.
pub(crate) struct Class {
    name: &'static str,
    /// One such fault in a sentence.
    pub(crate) noun: &'static str,
    /// The words between the noun and the nodes.
    pub(crate) link: &'static str,
    effect: Effect,
}

const fn class(name: &'static str, noun: &'static str, link: &'static str, effect: Effect) -> Class {
    Class { name, noun, link, effect }
}

/// A class without a row is called "the fault NAME", and may leave the servers running.
const CLASSES: &[Class] = &[
    class("partition", "a partition", "that cut off", Effect::Other),
    class("kill", "a kill", "of", Effect::Stops),
    class("crash", "a crash", "of", Effect::Stops),
    class("replace", "a replacement", "of", Effect::Stops),
    class("terminate", "a shutdown", "of", Effect::Stops),
    class("pause", "a pause", "of", Effect::Freezes),
    class("slow", "a slowdown", "of", Effect::Other),
    class("crash-loop", "a crash loop", "of", Effect::Other),
    class("wipe", "a loss of data", "on", Effect::Stops),
    class("clock", "a clock fault", "on", Effect::Other),
    class("disk", "a disk fault", "on", Effect::Other),
    class("network", "a network fault", "on", Effect::Other),
    class("limit", "a resource limit", "on", Effect::Other),
    class("shuffle", "a sequence of random delays and failures", "on", Effect::Other),
    class("membership", "a membership change", "of", Effect::Other),
];

impl Class {
    pub(crate) fn named(name: &str) -> Option<&'static Class> {
        CLASSES.iter().find(|class| class.name == name)
    }
}

/// Returns a number of faults in words, such as `2 kills` or `1 loss of data`.
pub(crate) fn count_of(class: &str, count: u64) -> String {
    let noun = Class::named(class).map(|class| class.noun.trim_start_matches("a "));
    match noun.map(|noun| noun.split_at(noun.find(" of ").unwrap_or(noun.len()))) {
        Some((head, rest)) if count == 1 => format!("1 {head}{rest}"),
        Some((head, rest)) if head.ends_with(['s', 'h']) => format!("{count} {head}es{rest}"),
        Some((head, rest)) => format!("{count} {head}s{rest}"),
        None => crate::text::words::counted(count, &format!("{class} fault")),
    }
}

impl Effect {
    /// Returns the effect of the class with this name.
    pub fn of(class: &str) -> Self {
        Class::named(class).map_or(Effect::Other, |class| class.effect)
    }
}
