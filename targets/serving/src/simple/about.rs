//! What Stormglass must know about a [`Server`](super::Server).

use std::ops::RangeInclusive;

use crate::bugs::BugInfo;
use crate::server::parse_duration;

/// A seeded bug, which [`Io::has_bug`](super::Io::has_bug) finds by its name.
pub type SeededBug = BugInfo<()>;

/// The description of a system.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct About {
    /// The name of the target.
    pub name: &'static str,
    /// One line for `stormglass list targets`.
    pub summary: &'static str,
    /// The names of the workloads that the system serves. The first is the default.
    pub workloads: &'static [&'static str],
    /// The options that `--opt` can set.
    pub settings: &'static [Setting],
    /// The bugs that `--bug` can enable.
    pub bugs: &'static [SeededBug],
    /// The bugs and workloads that work only with certain settings.
    pub needs: &'static [Need],
    /// Which servers a client asks.
    pub routing: Routing,
    /// Whether one server reports that it leads.
    pub has_leader: bool,
    /// The supported numbers of servers.
    pub nodes: RangeInclusive<usize>,
    /// Returns the workload options that express the guarantee, given a workload and the value of each setting.
    pub promise: Promise,
    /// Returns whether the system executes a request once if it arrives again with the same id.
    pub deduplicates: fn(Values<'_>) -> bool,
    /// The faults that a hunt injects: entries of `--faults`, or the words `default` and `all`.
    pub survives: &'static [&'static str],
    /// The settings that a hunt varies, each with values under which the guarantee holds.
    pub vary: &'static [(&'static str, &'static [&'static str])],
}

/// The name of a bug or a workload, a setting, and the values of that setting with which it works.
pub type Need = (&'static str, &'static str, &'static [&'static str]);

/// The type of [`About::promise`].
pub type Promise = fn(&str, Values<'_>) -> Vec<(&'static str, String)>;

/// Returns the value of a setting.
pub type Values<'a> = &'a dyn Fn(&str) -> String;

/// Which servers a client asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Routing {
    /// Only its home node.
    Home,
    /// Its home node, and after [`Response::Elsewhere`](super::Response::Elsewhere) the others in turn.
    Anywhere,
    /// Like `Anywhere`, but starting at the node that last served the key.
    Remembered,
    /// All servers at once. It accepts the response on which more than a third of them agree.
    Vote,
}

impl About {
    /// Describes a system without a leader, options or bugs, whose clients use [`Routing::Anywhere`].
    pub const fn new(name: &'static str, summary: &'static str, workloads: &'static [&'static str]) -> Self {
        let (settings, bugs, routing, nodes) = (&[], &[], Routing::Anywhere, 1..=15);
        About {
            name,
            summary,
            workloads,
            settings,
            bugs,
            needs: &[],
            routing,
            has_leader: false,
            nodes,
            promise: |_, _| Vec::new(),
            deduplicates: |_| false,
            survives: &["default"],
            vary: &[],
        }
    }

    /// Sets the options.
    #[must_use]
    pub const fn settings(self, settings: &'static [Setting]) -> Self {
        About { settings, ..self }
    }

    /// Sets the seeded bugs.
    #[must_use]
    pub const fn bugs(self, bugs: &'static [SeededBug]) -> Self {
        About { bugs, ..self }
    }

    /// Sets the bugs and workloads that work only with certain settings. Other runs of them are refused, because
    /// they would be valid without having tested anything.
    #[must_use]
    pub const fn needs(self, needs: &'static [Need]) -> Self {
        About { needs, ..self }
    }

    /// Sets which servers a client asks.
    #[must_use]
    pub const fn routing(self, routing: Routing) -> Self {
        About { routing, ..self }
    }

    /// Declares that one server leads, so that faults can select it.
    #[must_use]
    pub const fn with_leader(self) -> Self {
        About { has_leader: true, ..self }
    }

    /// Sets the supported numbers of servers.
    #[must_use]
    pub const fn nodes(self, nodes: RangeInclusive<usize>) -> Self {
        About { nodes, ..self }
    }

    /// Sets the guarantee that the workloads check.
    #[must_use]
    pub const fn promise(self, promise: Promise) -> Self {
        About { promise, ..self }
    }

    /// Sets whether the system honors idempotency keys.
    #[must_use]
    pub const fn deduplicates(self, deduplicates: fn(Values<'_>) -> bool) -> Self {
        About { deduplicates, ..self }
    }

    /// Sets the faults under which the guarantee must hold.
    #[must_use]
    pub const fn survives(self, survives: &'static [&'static str]) -> Self {
        About { survives, ..self }
    }

    /// Sets the settings that a hunt varies.
    #[must_use]
    pub const fn vary(self, vary: &'static [(&'static str, &'static [&'static str])]) -> Self {
        About { vary, ..self }
    }

    /// Returns the last value given for a setting, or else its default.
    pub fn value<'a>(&self, name: &str, given: &'a [(String, String)]) -> &'a str {
        let default =
            || self.settings.iter().find(|setting| setting.name == name).map(|setting| setting.default);
        given
            .iter()
            .rfind(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
            .or_else(default)
            .unwrap_or("")
    }

    /// Checks the values of settings.
    ///
    /// # Errors
    /// Names the first invalid value and the valid ones.
    pub fn validate(&self, given: &[(String, String)]) -> Result<(), String> {
        for (name, value) in given {
            let setting = self.settings.iter().find(|setting| setting.name == name);
            match setting.ok_or_else(|| format!("{} has no option `{name}`", self.name))?.choices {
                [] => drop(parse_duration(value).map_err(|error| format!("{name}: {error}"))?),
                choices if choices.contains(&value.as_str()) => {}
                choices => return Err(format!("{name}={value}: expected one of: {}", choices.join(", "))),
            }
        }
        Ok(())
    }

    /// Checks that the settings suit a bug or a workload.
    ///
    /// # Errors
    /// Names the setting to change.
    pub fn validate_need(&self, name: &str, given: &[(String, String)]) -> Result<(), String> {
        for (_, setting, values) in self.needs.iter().filter(|(needy, ..)| *needy == name) {
            let value = self.value(setting, given);
            if !values.contains(&value) {
                let remedy = values.join(" or ");
                return Err(format!(
                    "{name} does not apply to {setting}={value}; use --opt {setting}={remedy}"
                ));
            }
        }
        Ok(())
    }
}

/// An option of a system.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Setting {
    /// The name before the `=`.
    pub name: &'static str,
    /// The help text, including the values and the default.
    pub summary: &'static str,
    default: &'static str,
    /// Empty for a duration.
    choices: &'static [&'static str],
}

impl Setting {
    /// Describes an option that has one of these values. The first is the default.
    pub const fn choice(name: &'static str, choices: &'static [&'static str], summary: &'static str) -> Self {
        Setting { name, summary, default: choices[0], choices }
    }

    /// Describes a duration, such as `300ms`.
    pub const fn time(name: &'static str, default: &'static str, summary: &'static str) -> Self {
        Setting { name, summary, default, choices: &[] }
    }
}
