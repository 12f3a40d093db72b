//! The write and the read of the plain steps: with curl for an HTTP service, or else with the server's own client.

use std::path::Path;

use results::internal::{Container, Deployment};
use results::nemesis::NemesisLog;
use targets::internal::attached::{HttpRequest, SampleRequests, usual_client};

use super::place::{Place, name};
use super::{PlainFault, first_primary, has_client};
use crate::drivers::hunt::Hunter;
use crate::engine::flags::shell::{quote, shell_words};
use crate::engine::inputs::spells_password;

/// Prints the addresses of a container, one on each line.
const ADDRESSES: &str = "'{{range .NetworkSettings.Networks}}{{println .IPAddress}}{{end}}'";

/// Lines of a script.
pub(super) struct Access {
    /// The shell function that the others call.
    pub(super) definition: String,
    pub(super) await_server: Option<String>,
    pub(super) write: String,
    pub(super) read: String,
    /// A sentence on how to read the output.
    pub(super) reading: String,
}

impl Access {
    pub(super) fn of(
        hunter: &Hunter<'_>,
        place: &Place,
        deployment: &Deployment,
        hit: &[&Container],
        fault: PlainFault,
        log: &NemesisLog,
    ) -> Option<Self> {
        let own_server = hit.iter().copied().find(|container| has_client(container));
        // Only a client inside reaches a container that is cut off.
        if fault == PlainFault::Isolate {
            return Self::with_client(place, own_server?);
        }
        let primary = first_primary(log).and_then(|node| deployment.container(node));
        let server = primary.filter(|container| has_client(container)).or(own_server);
        Self::with_curl(hunter, place, deployment).or_else(|| Self::with_client(place, server?))
    }

    fn with_client(place: &Place, container: &Container) -> Option<Self> {
        let server = container.server.as_ref()?;
        let usual = usual_client(&server.protocol)?;
        let call = |arguments: &[&str]| {
            format!("client {}", Vec::from_iter(arguments.iter().map(|it| quote(it))).join(" "))
        };
        let name = name(container)?;
        let exec = match (place, usual.password_lookup(&container.command, &name)) {
            (Place::Compose { .. }, Some((variable, lookup))) => {
                format!("{variable}=$({lookup}) docker exec -e {variable} {name}")
            }
            _ => place.exec(container)?,
        };
        Some(Access {
            definition: format!("client() {{ {exec} {} \"$@\"; }}", shell_words(&server.client)),
            await_server: Some(format!("retry {}", call(usual.ping))),
            write: call(usual.write),
            read: call(usual.read),
            reading: "Each read prints 1 if the server has the write.".to_owned(),
        })
    }

    /// A host reaches the addresses of its containers, but not those of pods.
    fn with_curl(hunter: &Hunter<'_>, place: &Place, deployment: &Deployment) -> Option<Self> {
        let Place::Compose { .. } = place else { return None };
        let plan = hunter.menu.plan();
        let SampleRequests { port, write, read } =
            SampleRequests::of(Path::new(&hunter.base.args.target), &plan.options)?;
        let container = name(deployment.container(plan.target.roles().first()?.nodes.first()?)?)?;
        let [write, read] =
            [write, read].map(|request| format!("retry request {}", shell_words(&arguments(request))));
        let secrets = plan.secrets();
        if [&write, &read].iter().any(|line| secrets.mask(line) != **line || spells_password(line, false)) {
            return None;
        }
        let address = format!("$(docker inspect -f {ADDRESSES} {container} | head -n 1):{port}");
        Some(Access {
            definition: format!(
                "request() {{\n  url=\"http://{address}$1\"\n  shift\n  curl -fsSg --noproxy '*' --max-time 10 \"$@\" \"$url\" && echo\n}}"
            ),
            await_server: None,
            // Its answer could be taken for that of a read.
            write: format!("{write} >/dev/null"),
            read,
            reading: format!("Each read shows {} if the service has the write.", SampleRequests::VALUE),
        })
    }
}

/// Returns the path, followed by the flags of curl.
fn arguments(HttpRequest { method, path, headers, body }: HttpRequest) -> Vec<String> {
    let mut words = vec![path];
    if method != "GET" {
        words.extend(["-X".to_owned(), method]);
    }
    for (name, value) in headers {
        words.extend(["-H".to_owned(), format!("{name}: {value}")]);
    }
    if !body.is_empty() {
        words.extend(["--data-raw".to_owned(), body]);
    }
    words
}
