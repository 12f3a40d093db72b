//! Records what a member runs: its image, its command, its volumes, and the settings of its server.

use std::time::Duration;

use model::deployment::{Container, Deployment, ReportedServer};
use targets::internal::attached::{ServiceOutline, UsualClient, target_for, usual_client};
use targets::internal::secret_in;

use super::platform::{Inspected, Inventory, Member};

/// The run begins without the settings of a server that takes longer.
const SERVER_LIMIT: Duration = Duration::from_secs(15);
const MAX_VERSION_CHARS: usize = 200;

/// Describes one member. Its command lacks the secrets of its own environment, but may have others.
pub(super) async fn describe(platform: &dyn Inventory, node: &str, member: &Member) -> Option<Deployment> {
    let Inspected { mut deployment, environment } = platform.inspect(node, member).await?;
    let container = deployment.containers.first_mut()?;
    let asked = tokio::time::timeout(SERVER_LIMIT, ask_server(platform, member, container)).await;
    container.server = asked.ok().flatten();
    for secret in environment.iter().filter_map(|(name, value)| secret_in(name, value)) {
        for word in &mut container.command {
            *word = word.replace(secret, "***");
        }
    }
    Some(deployment)
}

/// Asks with the product's own client in the container. That also reaches the database behind an application, to
/// which no client of the run talks.
async fn ask_server(
    platform: &dyn Inventory,
    member: &Member,
    container: &Container,
) -> Option<ReportedServer> {
    let Container { node, image, command, .. } = container;
    let outline =
        ServiceOutline { image: image.clone(), command: command.clone(), ..ServiceOutline::default() };
    let protocol = target_for(&outline)?;
    let usual = usual_client(protocol)?;
    let variable = usual.password_variable(command);
    for client in usual.commands(command) {
        let ask = async |arguments: &[&str]| {
            let words =
                Vec::from_iter(client.iter().cloned().chain(arguments.iter().map(|&it| it.to_owned())));
            platform.execute(node, member, &words, variable.as_deref()).await
        };
        let Some(mut answer) = ask(usual.greeting).await.filter(|answer| answer.contains(usual.proof)) else {
            continue;
        };
        if let Some(arguments) = usual.settings {
            answer.extend(ask(arguments).await);
        }
        let writes_any_key = field(&answer, "cluster_enabled") != Some("1");
        return Some(server(protocol, usual, &answer, if writes_any_key { client } else { Vec::new() }));
    }
    None
}

fn server(protocol: &str, usual: &UsualClient, answer: &str, client: Vec<String>) -> ReportedServer {
    let version = |(name, product): &(&str, &str)| {
        Some(format!("{product} {:.MAX_VERSION_CHARS$}", field(answer, name)?))
    };
    let reported = ReportedServer::new(protocol, |name| field(answer, name));
    ReportedServer { version: usual.versions.iter().find_map(version), client, ..reported }
}

/// Returns a value that follows its name after one separator, or on the next line.
fn field<'a>(answer: &'a str, name: &str) -> Option<&'a str> {
    let mut lines = answer.lines();
    while let Some(line) = lines.next() {
        match line.strip_prefix(name) {
            Some("") => return lines.next(),
            Some(rest) if rest.starts_with([':', '|', '\t']) => return Some(&rest[1..]),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_settings_are_kept_from_the_answers_of_each_client() {
        let redis = "redis_version:7.2.4\r\nvalkey_version:9.0.0\r\nrequirepass\nsesame\nappenddirname\n\
                     appendonlydir\nsave\n\nappendonly\nno\n";
        for (protocol, answer, version, settings) in [
            ("redis", redis, "Valkey 9.0.0", "appendonly=no save="),
            (
                "postgres",
                "fsync|off\nprimary_conninfo|password=x\nserver_version|15.3\n",
                "PostgreSQL 15.3",
                "fsync=off",
            ),
            ("mysql", "sync_binlog\t0\nversion_comment\ta\nversion\t8.4.0\n", "MySQL 8.4.0", "sync_binlog=0"),
        ] {
            let found = server(protocol, usual_client(protocol).unwrap(), answer, Vec::new());
            assert_eq!(found.version.as_deref(), Some(version));
            let spelled = found.settings.iter().map(|(name, value)| format!("{name}={value}"));
            assert_eq!(Vec::from_iter(spelled).join(" "), settings);
        }
    }
}
