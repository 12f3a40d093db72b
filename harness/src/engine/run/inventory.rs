//! Records what the containers or pods of a run consist of, without their secrets.

use std::time::Duration;

use futures_util::future::join_all;
use machines::nodes::Cluster;
use results::internal::{Container, ReportedServer};
use tokio::time::timeout;

use super::servers::without_secrets;
use crate::engine::backend::Backend;
use crate::engine::plan::Plan;
use crate::engine::secrets::given::SECRET_WORDS;
use crate::engine::secrets::{Secrets, mask_urls};
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

const STARS: &str = "***";
const SETTINGS_LIMIT: Duration = Duration::from_secs(5);

/// Call it before the load, while every server is up.
pub(super) async fn record(plan: &Plan, cluster: &Cluster, recorder: &Recorder) {
    let Backend::Attached(options) = &plan.backend else { return };
    let mut deployment = cluster.deployment().await;
    options.source.describe_original(&mut deployment);
    let unasked = deployment.containers.iter_mut().filter(|container| container.server.is_none());
    join_all(unasked.map(|container| ask_as_client(cluster, container))).await;
    let secrets = plan.secrets();
    for container in &mut deployment.containers {
        container.command = masked_command(&container.command, &secrets);
    }
    record_event(recorder, &deployment);
}

/// The client in a container lacks the certificates and the passwords in files, which the run's clients have found.
async fn ask_as_client(cluster: &Cluster, container: &mut Container) {
    let Some(attachment) = cluster.adapter().capabilities().attachment else { return };
    let addresses = cluster.addresses();
    let Some(node) = addresses.iter().find(|node| node.name.as_str() == container.node) else { return };
    if let Ok(Some((protocol, all))) = timeout(SETTINGS_LIMIT, attachment.reported_settings(node)).await {
        container.server = Some(ReportedServer::new(protocol, |name| all.get(name).map(String::as_str)));
    }
}

/// Masks more than the known secrets, because a project can spell out a password anywhere.
fn masked_command(words: &[String], secrets: &Secrets) -> Vec<String> {
    let mut masked = Vec::new();
    let mut is_in_login = false;
    for (word, plain) in words.iter().zip(without_secrets(words, &[])) {
        is_in_login &= !word.starts_with('-');
        masked.push(match word.contains(char::is_whitespace) {
            _ if is_in_login => STARS.to_owned(),
            true => masked_script(&secrets.mask(word)),
            false => secrets.mask(&plain),
        });
        // The name of a user or a group can precede the password. A path announces nothing.
        is_in_login |= !word.contains(['=', '/', ' ']) && begins_login(word);
    }
    masked
}

fn begins_login(word: &str) -> bool {
    let word = word.to_lowercase();
    ["-a", "--user"].contains(&word.as_str()) || SECRET_WORDS.iter().any(|part| word.contains(part))
}

/// Masks each line from the first word that announces a secret.
fn masked_script(script: &str) -> String {
    let mut masked = String::new();
    let mut is_continued = false;
    for line in mask_urls(script).split_inclusive('\n') {
        let mut kept = String::new();
        let mut is_cut = is_continued;
        for word in line.split_inclusive(char::is_whitespace).take_while(|_| !is_continued) {
            let (name, _) = word.split_once(['=', ':']).unwrap_or((word, ""));
            is_cut = begins_login(name.trim());
            // `mysql -psesame` has no space.
            if word.starts_with("-p") && word.trim().len() > "-p".len() {
                is_cut = true;
                break;
            }
            kept += if is_cut { name.trim_end() } else { word };
            if is_cut {
                kept.push(' ');
                break;
            }
        }
        is_continued = is_cut && line.trim_end().ends_with('\\');
        masked += &kept;
        if is_cut {
            masked += STARS;
            masked += if line.ends_with('\n') { "\n" } else { "" };
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_keeps_its_settings_and_no_secret() {
        let secrets = Secrets::new(&["known-value".to_owned()]);
        for (command, expected) in [
            (
                "redis-server --requirepass x1 --appendonly no",
                "redis-server --requirepass *** --appendonly no",
            ),
            ("redis-server --user app on >x1 --save ''", "redis-server --user *** *** *** --save ''"),
            ("db --password 'x1 x2' --name known-value", "db --password *** --name ***"),
            ("db --sentinel auth-pass main x1 --port 1", "db --sentinel auth-pass *** *** --port 1"),
            ("api redis://u:x1@db --token=x2", "api *** ***"),
            (
                "sh -c 'redis-server --save 1 --requirepass x1'",
                "sh -c 'redis-server --save 1 --requirepass ***'",
            ),
            ("sh -c 'sentinel auth-pass main x1\nexec db'", "sh -c 'sentinel auth-pass ***\nexec db'"),
            ("sh -c 'db --masterauth \\\n x1\nexec db'", "sh -c 'db --masterauth ***\n***\nexec db'"),
            ("sh -c 'DB_PASSWORD=x1 db'", "sh -c 'DB_PASSWORD ***'"),
            ("sh -c 'mysql -px1; redis-cli -a x2'", "sh -c 'mysql ***'"),
            ("sh -c 'api known-value'", "sh -c 'api ***'"),
        ] {
            let masked = masked_command(&shlex::split(command).unwrap(), &secrets);
            assert_eq!(masked, shlex::split(expected).unwrap(), "{command}");
        }
    }
}
