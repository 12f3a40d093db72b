//! The target of a test that names built-in servers, perhaps beside running ones: `db=postgres pay=127.0.0.1:4000`.
//!
//! Each server is a role. The node of a running server has no process, and the proxy leads to its real address.

use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;

use workloads::internal::{Field, FileError, Location};

use super::read::number_nodes;
use super::{BuiltIn, Kind, Part, ServiceTarget};
use crate::adapter::service::Role;
use crate::adapter::{Adapter, ExistingServers};
use crate::file::restart::Restart;
use crate::systems::given_servers::GivenServers;
use crate::types::OptionError;
use crate::types::given_server::{GivenServer, split_name};

/// The servers of such a target, as the test wrote them.
pub struct Mix<'a>(Vec<&'a str>);

impl<'a> Mix<'a> {
    /// Returns `None` unless the target is a list of servers with a built-in one.
    pub fn of(target: &'a str) -> Option<Self> {
        let entries = Vec::from_iter(target.split_whitespace());
        let has_built_in = entries.iter().any(|entry| is_built_in(entry));
        let is_server = |entry: &&str| is_built_in(entry) || GivenServer::is_meant(entry);
        // A name alone is an ordinary target, and a path can have spaces.
        let is_list = entries.first().is_some_and(is_server)
            && entries.iter().any(|entry| is_server(entry) && entry.contains(['=', ':']));
        (has_built_in && is_list).then_some(Mix(entries))
    }

    pub(crate) fn read(&self, built_in: BuiltIn) -> Result<Arc<dyn Adapter>, OptionError> {
        let (started, running): (Vec<&str>, Vec<&str>) = self.0.iter().partition(|entry| is_built_in(entry));
        let running = Vec::from_iter(running.into_iter().map(str::to_owned));
        let running = Arc::new(GivenServers::new(&running, None)?);
        let mut names = Vec::from_iter(running.given().iter().map(|server| server.name.as_str()));
        let mut source = String::new();
        for entry in started {
            let (name, target) = split_name(entry);
            check_name(name, target, &names)?;
            names.push(name);
            let _ = writeln!(source, "[role.{name}]\ntarget = \"{target}\"");
        }
        let service = ServiceTarget::of_servers(&source, &running, built_in).map_err(|error| {
            // The user has written no file, so only the role in the error's place means anything.
            let name = error.place.field.split('.').nth(1);
            let place = name.map_or_else(|| error.place.clone(), place_of);
            OptionError { reason: place.error(error.reason).to_string() }
        })?;
        Ok(Arc::new(service))
    }
}

/// Returns whether an entry has a word in place of an address.
fn is_built_in(entry: &str) -> bool {
    let (_, place) = split_name(entry);
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    place.starts_with(|c: char| c.is_ascii_lowercase()) && place.chars().all(is_plain)
}

fn check_name(name: &str, target: &str, taken: &[&str]) -> Result<(), OptionError> {
    let reason = if name.is_empty() {
        format!("the server `{target}` has no name; give it one, as in `db={target}`")
    } else if let Some((name, _)) = name.split_once(':') {
        format!(
            "the server `{name}`: only a running server can have a fixed local port; write `{name}={target}`"
        )
    } else if taken.contains(&name) {
        format!("two servers have the name `{name}`; rename one")
    } else {
        return Ok(());
    };
    Err(OptionError { reason })
}

/// Takes the place of a file and a line in errors.
fn place_of(name: &str) -> Location {
    Location::of_file(Path::new(&format!("the server `{name}`")))
}

impl ServiceTarget {
    /// `source` has the roles of the built-in servers.
    fn of_servers(source: &str, running: &Arc<GivenServers>, built_in: BuiltIn) -> Result<Self, FileError> {
        let top = Field::from_toml(Path::new(GivenServers::NAME), source)?;
        let mut service = Self::read(&top, source, Path::new("."), built_in)?;
        for part in &mut service.parts {
            part.location = place_of(&part.role.name);
            part.role.place = format!("{}={}", part.role.name, part.adapter.name());
        }
        for server in running.given() {
            let name = server.name.clone();
            service.parts.push(Part {
                location: place_of(&name),
                role: Role { nodes: vec![name.clone()], name, has_readiness: true, ..Role::default() },
                adapter: Arc::<GivenServers>::clone(running),
                kind: Kind::Target {
                    options: Vec::new(),
                    typed_names: Vec::new(),
                    restart: Restart::default(),
                },
                positions: 0..0,
            });
        }
        // No role serves a workload, so the nodes can keep the order of the target.
        service.serving = 0;
        service.roles = number_nodes(&mut service.parts, service.serving)?;
        service.running_servers = Some(running.given().to_vec());
        Ok(service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::internal::load_mix;

    #[test]
    fn other_targets_are_no_mix() {
        for target in
            ["redis", "my project", "a=b/c.toml", "a=b.toml", "/srv/a b=c", "db=env:URL pay=localhost:80"]
        {
            assert!(Mix::of(target).is_none(), "{target}");
        }
    }

    #[test]
    fn each_server_is_a_role() {
        let target =
            load_mix(&Mix::of("pay=http://localhost:4000 db=postgres cache=redis").unwrap()).unwrap();
        let nodes = Vec::from_iter(target.roles().iter().flat_map(|role| &role.nodes));
        assert_eq!(nodes, ["db-1", "cache-1", "pay"]);
        assert_eq!(target.given_server("pay").unwrap().address, "localhost:4000");
        assert!(target.options().iter().any(|option| option.name == "cache.appendfsync"));
    }

    #[test]
    fn a_mistake_names_its_server() {
        for (target, expected) in [
            ("postgres pay=localhost:80", "the server `postgres` has no name"),
            ("db:5432=postgres", "the server `db`: only a running server"),
            ("db=postgres db=localhost:80", "two servers have the name `db`"),
            ("db=postgres pay=pay.test", "the server `pay`: it has no port"),
            ("db=postgress", "the server `db`: unknown target `postgress`"),
            ("DB=postgres", "the server `DB`: invalid role name"),
            ("db=postgres db-1=localhost:80", "the server `db-1`: this is the name of a node of `db`"),
        ] {
            let error = load_mix(&Mix::of(target).unwrap()).err().expect(target);
            assert!(error.reason.starts_with(expected), "{}", error.reason);
        }
    }
}
