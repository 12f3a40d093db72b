//! Guesses the service of an application that takes its users' requests.

use std::io::{BufRead, IsTerminal, Read};

use machines::backend::attached::Project;
use machines::output;
use results::text::visible;
use targets::internal::attached::{ServiceOutline, target_for};

/// Words in the names of services that work behind an application, or beside it.
const HELPERS: [&str; 27] = [
    "worker",
    "workers",
    "consumer",
    "cron",
    "scheduler",
    "beat",
    "celery",
    "sidekiq",
    "queue",
    "housekeeping",
    "streaming",
    "websocket",
    "ws",
    "init",
    "setup",
    "backup",
    "ui",
    "admin",
    "dashboard",
    "docs",
    "metrics",
    "exporter",
    "collector",
    "mail",
    "smtp",
    "db",
    "database",
];
/// Words in the names and images of stores and tools. Traefik routes by labels, which a copy does not have.
const PRODUCTS: [&str; 32] = [
    "adminer",
    "cassandra",
    "clickhouse",
    "elasticsearch",
    "flower",
    "gotenberg",
    "grafana",
    "influxdb",
    "jaeger",
    "kafka",
    "keycloak",
    "kibana",
    "localstack",
    "mailcatcher",
    "mailhog",
    "mailpit",
    "meilisearch",
    "memcached",
    "minio",
    "mosquitto",
    "opensearch",
    "pgadmin",
    "pgadmin4",
    "pgbouncer",
    "phpmyadmin",
    "playwright",
    "postgres",
    "postgresql",
    "prometheus",
    "solr",
    "tika",
    "traefik",
];
const API_WORDS: [&str; 4] = ["api", "apiserver", "backend", "rest"];
const FRONT_WORDS: [&str; 10] =
    ["app", "web", "webserver", "server", "frontend", "gateway", "proxy", "nginx", "caddy", "http"];
/// The ports of mail, SSH, TLS and debuggers.
const OTHER_PORTS: [u16; 11] = [22, 25, 443, 465, 587, 2345, 5005, 5678, 8443, 9229, 9443];
const MAX_ANSWER_BYTES: u64 = 200;
const MAX_QUESTIONS: usize = 3;

/// A service that may take the requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entrance {
    pub(super) service: String,
    pub(super) port: Option<u16>,
}

/// What speaks for a service, the weightiest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Evidence {
    is_no_product: bool,
    is_no_helper: bool,
    /// People reach it at a port that they have chosen.
    is_published: bool,
    has_api_name: bool,
    has_front_name: bool,
    has_port: bool,
}

impl Evidence {
    fn of(service: &ServiceOutline, published: &[u16], project_name: &str) -> Self {
        let has_any = |text: &str, known: &[&str]| {
            let mut words = text.split(|c: char| !c.is_ascii_alphanumeric());
            words.any(|word| known.iter().any(|known| word.eq_ignore_ascii_case(known)))
        };
        let name = &service.name;
        let image = service.image.rsplit('/').next().and_then(|last| last.split([':', '@']).next());
        let image = image.filter(|_| !service.is_built).unwrap_or_default();
        Evidence {
            is_no_product: !has_any(name, &PRODUCTS) && !has_any(image, &PRODUCTS),
            is_no_helper: !has_any(name, &HELPERS),
            is_published: !published.is_empty(),
            has_api_name: has_any(name, &API_WORDS),
            has_front_name: has_any(name, &FRONT_WORDS) || name == project_name,
            has_port: !service.ports.is_empty(),
        }
    }
}

/// Returns the likeliest services. There are several if the project does not tell them apart.
pub(super) fn likeliest(project: &Project) -> Vec<Entrance> {
    let own = project.services().iter().filter(|it| !it.nodes.is_empty() && target_for(it).is_none());
    rank(own.map(|service| (service, project.published_ports(&service.name))), project.name())
}

fn rank<'a>(
    services: impl Iterator<Item = (&'a ServiceOutline, Vec<u16>)>,
    project_name: &str,
) -> Vec<Entrance> {
    let judged = Vec::from_iter(services.map(|(service, published)| {
        let ports = || published.iter().chain(&service.ports).copied();
        let port = ports().find(|port| !OTHER_PORTS.contains(port)).or_else(|| ports().next());
        (Evidence::of(service, &published, project_name), Entrance { service: service.name.clone(), port })
    }));
    let best = judged.iter().map(|(evidence, _)| *evidence).max();
    judged.into_iter().filter(|(evidence, _)| Some(*evidence) == best).map(|(_, entrance)| entrance).collect()
}

impl std::fmt::Display for Entrance {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "`{}`", self.service)?;
        self.port.map_or(Ok(()), |port| write!(f, " (port {port})"))
    }
}

/// Lets the user choose. Returns `None` without a terminal or an answer.
pub(super) fn ask(choices: &[Entrance]) -> Option<Entrance> {
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return None;
    }
    output::err("Which service takes the requests that you want to test?");
    for (number, choice) in (1..).zip(choices) {
        output::err(format!("  {number}. {}", visible(&choice.to_string())));
    }
    for _ in 0..MAX_QUESTIONS {
        output::err("Type its number or name:");
        let mut answer = String::new();
        std::io::stdin()
            .lock()
            .take(MAX_ANSWER_BYTES)
            .read_line(&mut answer)
            .ok()
            .filter(|read| *read > 0)?;
        let is_meant = |(number, choice): &(usize, &Entrance)| {
            answer.trim() == choice.service || answer.trim().parse() == Ok(*number)
        };
        if let Some((_, choice)) = (1..).zip(choices).find(is_meant) {
            return Some(choice.clone());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each service is its name, its image and its published ports.
    fn chosen(services: &[(&str, &str, &[u16])]) -> Vec<String> {
        let outlines = Vec::from_iter(services.iter().map(|(name, image, ports)| ServiceOutline {
            name: (*name).to_owned(),
            image: (*image).to_owned(),
            ports: ports.to_vec(),
            ..ServiceOutline::default()
        }));
        let ranked = rank(outlines.iter().map(|service| (service, service.ports.clone())), "shop");
        ranked.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn the_application_outranks_its_helpers_and_tools() {
        let helpers: [(&str, &str, &[u16]); 3] =
            [("files", "minio/minio:1", &[9000]), ("shop-ui", "shop", &[80]), ("shop-worker", "shop", &[81])];
        let with = |more: &[(&str, &str, &[u16])]| chosen(&[&helpers, more].concat());
        assert_eq!(with(&[("orders", "shop", &[])]), ["`orders`"]);
        assert_eq!(with(&[("shop", "shop", &[25, 443, 80]), ("search", "own", &[7])]), ["`shop` (port 80)"]);
        assert_eq!(with(&[("frontend", "own", &[80]), ("api", "own", &[3000])]), ["`api` (port 3000)"]);
        assert_eq!(with(&[("nginx", "nginx", &[80]), ("api", "own", &[])]), ["`nginx` (port 80)"]);
    }

    #[test]
    fn services_that_look_alike_are_all_offered() {
        let services: [(&str, &str, &[u16]); 3] =
            [("buy", "a", &[80]), ("sell", "b", &[80]), ("audit", "c", &[])];
        assert_eq!(chosen(&services), ["`buy` (port 80)", "`sell` (port 80)"]);
    }
}
