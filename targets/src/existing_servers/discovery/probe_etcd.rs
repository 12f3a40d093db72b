//! Asks an etcd member who it is and which members it knows.

use std::time::Duration;

use super::report::{Peer, Problem, Report, Role, within};
use crate::clients::address;
use crate::clients::error::ClientError;
use crate::clients::etcd::{EtcdClient, is_denied, missing_login};

pub(super) fn problem(error: ClientError) -> Problem {
    match missing_login(&error) {
        Some((cause, remedy)) => Problem::refused(cause, remedy),
        None if is_denied(&error) => Problem::without_remedy(error.reason),
        None => Problem::Down(error.reason),
    }
}

pub(super) async fn probe(etcd: &EtcdClient, address: &str, limit: Duration) -> Result<Report, Problem> {
    // The first request includes the password check, which is slow by design.
    let cluster = within(2 * limit, etcd.cluster(address)).await.map_err(problem)?;
    let mut report = Report {
        id: (cluster.member_id != 0).then(|| format!("{:x}", cluster.member_id)),
        system_ids: vec![format!("{:x}", cluster.id)],
        ..Report::default()
    };
    for member in &cluster.members {
        if member.learner && member.id == cluster.member_id {
            return Err(Problem::Down("this member is a learner, which serves no clients".to_owned()));
        }
        // A gRPC proxy lists itself, without an id.
        if !member.learner && member.id != 0 {
            report.voters.push(format!("{:x}", member.id));
        }
        let addresses =
            member.client_urls.iter().filter(|_| !member.learner).filter_map(|url| announced(url, address));
        report.peers.extend(addresses.map(|address| Peer {
            address,
            id: Some(format!("{:x}", member.id)),
            ..Peer::default()
        }));
    }
    if let Ok(description) = within(limit, etcd.describe(address)).await {
        report.role = description
            .leader
            .map_or(Role::Unknown, |leads| if leads { Role::Primary } else { Role::Replica });
        report.version = description.version;
    }
    Ok(report)
}

/// Ignores Unix sockets, because their paths belong to another machine.
fn announced(url: &str, from: &str) -> Option<String> {
    let place = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"))?;
    let (host, port) = place.trim_end_matches('/').rsplit_once(':')?;
    address::announced(host, port, from)
}
