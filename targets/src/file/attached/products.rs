//! Recognizes the servers of a built-in client among containers.

use std::path::Path;

use crate::adapter::attachment::{Activity, ServiceOutline};
use crate::clients::product::Product;

/// The port of Sentinel, which speaks the protocol of Redis but has no data.
pub(super) const SENTINEL_PORT: u16 = 26379;
const SENTINEL: &str = "sentinel";

/// Parts of the names and images of the proxies for any protocol.
const PROXIES: &[&str] = &["proxy", "nginx", "envoy", "traefik"];
/// The programs with which any image becomes such a proxy.
const PROXY_PROGRAMS: &[&str] = &["haproxy"];

/// Returns the last part of the name of an image, without its tag.
fn short_name(image: &str) -> &str {
    let last_part = image.rsplit('/').next().unwrap_or_default();
    last_part.split([':', '@']).next().unwrap_or_default()
}

/// Returns the file name of each word in the command of a service.
fn command_names(service: &ServiceOutline) -> impl Iterator<Item = &str> {
    let words = service.command.iter().flat_map(|word| word.split_whitespace());
    words.map(|word| word.rsplit('/').next().unwrap_or(word))
}

/// Returns the words of a command that stand where a shell expects a program.
fn started_programs(service: &ServiceOutline) -> Vec<&str> {
    let mut programs = Vec::new();
    let mut expects_program = true;
    for argument in &service.command {
        for (number, line) in argument.lines().enumerate() {
            expects_program |= number > 0;
            for word in line.split_whitespace() {
                programs.extend(expects_program.then_some(word));
                expects_program = ["-c", "-ec", "--", "exec", "&&", "&"].contains(&word)
                    || word.ends_with(';')
                    || word.contains("entrypoint");
            }
        }
    }
    programs
}

/// Returns whether a service passes the connections of clients on to servers.
pub(super) fn is_proxy(service: &ServiceOutline) -> bool {
    let is_set = |(name, value): (&str, &str)| service.environment.get(name).is_some_and(|own| own == value);
    let is_router = Product::all().any(|product| product.proxies.router_variable.is_some_and(is_set));
    let own_name =
        if target_of_image(service).is_none() || service.is_built { service.name.as_str() } else { "" };
    let names = [short_name(&service.image), short_name(&service.base_image), own_name];
    let programs = Vec::from_iter(command_names(service).take(2).chain(started_programs(service)));
    let has_any = |parts: &[&str], known_programs: &[&str]| {
        programs.iter().any(|name| known_programs.contains(name))
            || names.iter().any(|name| parts.iter().any(|part| name.contains(part)))
    };
    is_router
        || has_any(PROXIES, PROXY_PROGRAMS)
        || Product::all().any(|product| has_any(product.proxies.names, product.proxies.programs))
}

fn target_of_image(service: &ServiceOutline) -> Option<&'static Product> {
    Product::all().filter(|product| product.has_image(service)).min_by_key(|product| product.precedence)
}

/// Returns the product that the image or the command of a service shows.
pub(super) fn product_of(service: &ServiceOutline) -> Option<&'static Product> {
    Product::all().filter(|product| product.is_in(service)).min_by_key(|product| product.precedence)
}

/// Returns the built-in target whose client suits a service, if its image or command shows one.
pub fn target_for(service: &ServiceOutline) -> Option<&'static str> {
    product_of(service).map(|product| product.protocol)
}

impl Product {
    fn is_program(&self, word: &str) -> bool {
        let name = Path::new(word).file_name().unwrap_or_default();
        self.programs.iter().any(|program| name == *program)
    }

    pub(super) fn has_image(&self, service: &ServiceOutline) -> bool {
        // Spilo has the version of PostgreSQL in its name.
        let without_version =
            |name: &str| name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-').to_owned();
        let names = [&service.image, &service.base_image].map(|image| without_version(short_name(image)));
        names.iter().any(|name| self.images.contains(&name.as_str()))
    }

    /// Returns whether the image or the command of a service is this product's. One image can have several products.
    pub(super) fn is_in(&self, service: &ServiceOutline) -> bool {
        let first = command_names(service).next().unwrap_or_default();
        if let Some(started) = Product::all().find(|product| product.is_program(first)) {
            return started.protocol == self.protocol && !is_proxy(service);
        }
        let is_ours = match target_of_image(service) {
            Some(product) => product.protocol == self.protocol,
            None => self.is_started_by(service),
        };
        is_ours && !is_proxy(service)
    }

    /// Returns whether the command starts the server. A host or a user can have the name of an image.
    pub(super) fn is_started_by(&self, service: &ServiceOutline) -> bool {
        let mut words = service.command.iter().flat_map(|word| word.split_whitespace());
        let is_unambiguous =
            |word: &str| word.contains("bin/") || !self.images.contains(&word) && !word.contains('/');
        words.any(|word| self.is_program(word) && is_unambiguous(word))
            || started_programs(service).iter().any(|program| self.is_program(program))
    }

    /// Returns whether a service only runs a tool of this product, such as its shell.
    pub(super) fn is_tool_in(&self, service: &ServiceOutline) -> bool {
        let mut words = service.command.iter().flat_map(|word| word.split_whitespace());
        let has_tool = words.any(|word| self.tools.contains(&word.trim_start_matches("/usr/bin/")));
        let may_start_server = command_names(service)
            .any(|name| name.contains("entrypoint") || ["run.sh", "pg_ctl", "pg_basebackup"].contains(&name));
        let has_only_flags = service.command.first().is_some_and(|word| word.starts_with('-'));
        has_tool
            && !may_start_server
            && !has_only_flags
            && !self.is_started_by(service)
            && service.ports.is_empty()
    }

    /// Returns whether the name or a port of a service suggests this product. So do those of its proxies and tools.
    pub(super) fn may_be_in(&self, service: &ServiceOutline) -> bool {
        let has_name = self.images.iter().any(|image| service.name.contains(image));
        let is_sentinel = self.has_sentinels && looks_like_sentinel(service);
        has_name || is_sentinel || service.ports.contains(&self.port)
    }

    /// Returns the command lines of this product's servers in a container.
    fn servers_in<'a>(&self, activity: &'a Activity) -> impl Iterator<Item = &'a String> {
        let is_server =
            |command: &&String| command.split(' ').next().is_some_and(|word| self.is_program(word));
        activity.commands.iter().filter(is_server)
    }

    pub(super) fn runs_in(&self, activity: &Activity) -> bool {
        self.servers_in(activity).next().is_some()
    }

    /// Returns the ports of the server and of the Sentinel in a container. `configured` are those that its settings name.
    pub(super) fn ports_in(&self, activity: &Activity, configured: &[u16]) -> Ports {
        let listens = |port: &u16| activity.listening.contains(port);
        let usual_server = Some(self.port).filter(listens);
        let usual_sentinel = Some(SENTINEL_PORT).filter(listens).filter(|_| self.has_sentinels);
        let is_sentinel = |command: &String| self.has_sentinels && command.contains(SENTINEL);
        let has_server = self.servers_in(activity).any(|command| !is_sentinel(command));
        let has_sentinel = self.servers_in(activity).any(is_sentinel);
        // The ports for peers are conventionally above the one for clients.
        let configured = configured.iter().copied().find(listens);
        let lowest = activity.listening.first().copied();
        match (has_server, has_sentinel) {
            (true, false) => Ports {
                server: usual_server.or(configured.filter(|port| Some(*port) != usual_sentinel)).or(lowest),
                sentinel: usual_sentinel,
            },
            (false, true) => Ports { server: None, sentinel: usual_sentinel.or(lowest) },
            // The server runs in a virtual machine, whose program says nothing.
            _ if self.programs.is_empty() => Ports { server: usual_server.or(configured), sentinel: None },
            _ => Ports { server: usual_server, sentinel: usual_sentinel },
        }
    }
}

/// Where a container serves the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ports {
    pub(super) server: Option<u16>,
    pub(super) sentinel: Option<u16>,
}

/// Returns whether a service seems to run only a Sentinel.
pub(super) fn looks_like_sentinel(service: &ServiceOutline) -> bool {
    let mut texts = [&service.name, &service.image].into_iter().chain(&service.command);
    texts.any(|text| text.contains(SENTINEL))
}
