//! The choice of etcd's interface and of the lock implementation.

use crate::types::TargetOption;

/// The options that [`Modes::parse`] reads.
pub(crate) const OPTIONS: &[TargetOption] = &[
    TargetOption::new("interface", "etcd's interface: grpc (default) or json"),
    TargetOption::new("locks", "how etcd locks and elects: keys (default) or service"),
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Modes {
    pub(super) interface: Interface,
    pub(super) locks: Locks,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Interface {
    #[default]
    Grpc,
    Json,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Locks {
    /// Clients create a key with a lease.
    #[default]
    Keys,
    /// Clients call etcd's lock and election services.
    Service,
}

impl Modes {
    /// The defaults of target files and of the exported types, which may point at an HTTP/1 proxy.
    pub(crate) const GATEWAY: Modes = Modes { interface: Interface::Json, locks: Locks::Keys };

    pub(crate) fn parse(interface: Option<&str>, locks: Option<&str>) -> Result<Self, String> {
        let mut modes = Modes::default();
        for (name, value) in [("interface", interface), ("locks", locks)] {
            modes = value.map_or(Ok(modes), |value| modes.with(name, value))?;
        }
        Ok(modes)
    }

    /// Applies a setting. Settings with other names have no effect.
    pub(crate) fn with(self, name: &str, value: &str) -> Result<Self, String> {
        match (name, value) {
            ("interface", "grpc") => Ok(Modes { interface: Interface::Grpc, ..self }),
            ("interface", "json") => Ok(Modes { interface: Interface::Json, ..self }),
            ("interface", _) => Err(format!("interface={value}: expected one of: grpc, json")),
            ("locks", "keys") => Ok(Modes { locks: Locks::Keys, ..self }),
            ("locks", "service") => Ok(Modes { locks: Locks::Service, ..self }),
            ("locks", _) => Err(format!("locks={value}: expected one of: keys, service")),
            _ => Ok(self),
        }
    }
}
