//! What the harness asks a cluster before and after a run. None of it needs the root role.

use std::time::Duration;

use tokio::time::timeout;

use super::EtcdClient;
use super::api::{ALARMS, DELETE, DeleteRange, MEMBERS, Put, RANGE, Range, RequestOp, STATUS, TXN, Txn};
use super::encoding::ALARM_NAMES;
use super::errors::{self, NO_SPACE, PERMISSION_DENIED, is_denied};
use crate::clients::error::ClientError;
use crate::clients::web::{HttpRequest, WebConnection};

/// The timeout for `/metrics` and `/version`. A run is refused without the quota, so a busy server gets some time.
const PAGE_TIMEOUT: Duration = Duration::from_secs(4);
const OUT_OF_SPACE: &str = "NOSPACE";

/// A cluster, as one member knows it.
#[derive(Clone, Debug)]
pub(crate) struct Cluster {
    pub(crate) id: u64,
    /// The member that answered.
    pub(crate) member_id: u64,
    pub(crate) members: Vec<ClusterMember>,
}

#[derive(Clone, Debug)]
pub(crate) struct ClusterMember {
    pub(crate) id: u64,
    pub(crate) client_urls: Vec<String>,
    pub(crate) learner: bool,
}

/// The state of one member. A field is `None` if the member does not reveal it to this user.
#[derive(Clone, Debug, Default)]
pub(crate) struct Description {
    pub(crate) cluster: Option<u64>,
    pub(crate) version: Option<String>,
    pub(crate) leader: Option<bool>,
    pub(crate) has_leader: Option<bool>,
    pub(crate) learner: bool,
    pub(crate) db_size: Option<u64>,
    pub(crate) db_size_in_use: Option<u64>,
    /// Zero if the quota is disabled.
    pub(crate) quota: Option<u64>,
    pub(crate) revision: Option<u64>,
    /// Whether it reports a NOSPACE alarm.
    pub(crate) is_out_of_space: bool,
    pub(super) term: Option<u64>,
    pub(super) applied: Option<u64>,
}

/// The reasons why a run may fail, each with its remedy.
pub(crate) struct Obstacles {
    pub(crate) alarms: Vec<String>,
    /// Why the user may not write the run's keys.
    pub(crate) denial: Option<String>,
}

impl Description {
    pub(crate) fn role(&self) -> Option<&'static str> {
        if self.learner {
            return Some("learner");
        }
        self.leader.map(|leader| if leader { "leader" } else { "follower" })
    }
}

impl EtcdClient {
    /// Lists the members from the local state of the member at `address`.
    pub(crate) async fn cluster(&self, address: &str) -> Result<Cluster, ClientError> {
        let list = self.dial(address).await?.call(MEMBERS, &()).await?;
        // etcd's gRPC proxy lists only proxies, and without ids. It passes on the header of a read.
        if list.header.cluster_id == 0 {
            let read = Range::of(self.0.settings.prefix.clone().into_bytes());
            let header = self.dial(address).await?.call(RANGE, &read).await?.header;
            return Ok(Cluster { id: header.cluster_id, member_id: 0, members: Vec::new() });
        }
        let members = list.members.into_iter().map(|member| ClusterMember {
            id: member.id,
            client_urls: member.client_urls,
            learner: member.learner,
        });
        Ok(Cluster {
            id: list.header.cluster_id,
            member_id: list.header.member_id,
            members: members.collect(),
        })
    }

    pub(crate) async fn describe(&self, address: &str) -> Result<Description, ClientError> {
        let status = match self.dial(address).await?.call(STATUS, &()).await {
            // Some releases of 3.5 and 3.6 reserve this call for root.
            Err(error) if errors::is(&error, PERMISSION_DENIED) => {
                let (description, alarms) =
                    tokio::join!(self.describe_by_http(address), self.alarms(address));
                let is_out_of_space = alarms.ok().flatten().is_some_and(|all| all.contains(&OUT_OF_SPACE));
                return Ok(Description { is_out_of_space, ..description });
            }
            status => status?,
        };
        Ok(Description {
            cluster: Some(status.header.cluster_id),
            leader: Some(status.is_leader()),
            has_leader: Some(status.leader != 0),
            version: Some(status.version),
            learner: status.learner,
            db_size: u64::try_from(status.db_size).ok(),
            db_size_in_use: u64::try_from(status.db_size_in_use).ok().filter(|size| *size > 0),
            // Reported since etcd 3.6.
            quota: u64::try_from(status.quota).ok().filter(|quota| *quota > 0),
            revision: u64::try_from(status.header.revision).ok(),
            is_out_of_space: status.errors.iter().any(|error| error.contains(OUT_OF_SPACE)),
            term: Some(status.term),
            applied: Some(status.applied),
        })
    }

    pub(crate) async fn describe_by_http(&self, address: &str) -> Description {
        let (metrics, version) = tokio::join!(self.page(address, "/metrics"), self.page(address, "/version"));
        let version: serde_json::Value = serde_json::from_str(&version).unwrap_or_default();
        Description {
            cluster: None,
            version: version["etcdserver"].as_str().map(str::to_owned),
            leader: metric(&metrics, "etcd_server_is_leader").map(|value| value == 1),
            has_leader: metric(&metrics, "etcd_server_has_leader").map(|value| value == 1),
            learner: metric(&metrics, "etcd_server_is_learner") == Some(1),
            db_size: metric(&metrics, "etcd_mvcc_db_total_size_in_bytes"),
            db_size_in_use: metric(&metrics, "etcd_mvcc_db_total_size_in_use_in_bytes"),
            quota: metric(&metrics, "etcd_server_quota_backend_bytes"),
            revision: metric(&metrics, "etcd_debugging_mvcc_current_revision"),
            is_out_of_space: false,
            term: None,
            applied: metric(&metrics, "etcd_server_proposals_applied_total"),
        }
    }

    /// Returns an HTTP page of the client port, or an empty string if it is unavailable.
    pub(super) async fn page(&self, address: &str, path: &str) -> String {
        let get = Box::pin(async {
            let mut web = WebConnection::connect(address, self.0.settings.security.as_ref()).await?;
            web.fetch(&HttpRequest::get(path)).await
        });
        match timeout(PAGE_TIMEOUT, get).await {
            Ok(Ok(page)) if page.is_success() => page.body,
            _ => String::new(),
        }
    }

    /// Returns the names of the active alarms, or `None` if the user may not list them.
    pub(crate) async fn alarms(&self, address: &str) -> Result<Option<Vec<&'static str>>, ClientError> {
        let active = match self.dial(address).await?.call(ALARMS, &()).await {
            Err(error) if errors::is(&error, PERMISSION_DENIED) => return Ok(None),
            list => list?.alarms,
        };
        let names = (0..).zip(ALARM_NAMES).skip(1);
        let names = names.filter(|(number, _)| active.iter().any(|active| active.alarm == *number));
        Ok(Some(names.map(|(_, name)| name).collect()))
    }

    /// Checks that the user may read and write every key with the prefix. Changes nothing.
    async fn check_access(&self, address: &str) -> Result<(), ClientError> {
        self.count_keys(address).await?;
        // etcd checks the permissions of both branches. Without comparisons, it never runs this one.
        let delete = RequestOp {
            request_delete_range: Some(deletion(&self.0.settings.prefix)?),
            ..RequestOp::default()
        };
        match self.dial(address).await?.call(TXN, &Txn { failure: vec![delete], ..Txn::default() }).await {
            Err(error) if !errors::is(&error, NO_SPACE) => Err(with_remedy(error)),
            _ => Ok(()),
        }
    }

    pub(crate) async fn obstacles(&self, address: &str) -> Obstacles {
        let warning = |alarm| {
            format!(
                "etcd has a {alarm} alarm and rejects writes; remove the cause, then run `etcdctl alarm disarm`"
            )
        };
        let alarms = self.alarms(address).await.ok().flatten().unwrap_or_default();
        let denial = self.check_access(address).await.err().filter(is_denied).map(|error| error.reason);
        Obstacles { alarms: alarms.into_iter().map(warning).collect(), denial }
    }

    /// Counts the keys with the client's prefix.
    pub(crate) async fn count_keys(&self, address: &str) -> Result<u64, ClientError> {
        self.count_prefix(address, &self.0.settings.prefix).await
    }

    /// Deletes the keys with the client's prefix.
    pub(crate) async fn delete_keys(&self, address: &str) -> Result<u64, ClientError> {
        self.delete_prefix(address, &self.0.settings.prefix).await
    }

    /// Writes a key. Like the methods below, it does not add the client's prefix.
    pub(crate) async fn put_key(&self, address: &str, key: &str, value: &str) -> Result<(), ClientError> {
        let put = Put { key: key.into(), value: value.into(), lease: 0 };
        // Wait for an election instead of failing.
        self.dial(address)
            .await?
            .call(TXN, &Txn::put_if(Vec::new(), vec![put]))
            .await
            .map(drop)
            .map_err(with_remedy)
    }

    /// Returns at most `limit` keys with their values.
    pub(crate) async fn list_prefix(
        &self,
        address: &str,
        prefix: &str,
        limit: i64,
    ) -> Result<Vec<(String, String)>, ClientError> {
        let range = Range { limit, ..Range::with_prefix(prefix.into()) };
        let found = self.dial(address).await?.call(RANGE, &range).await.map_err(with_remedy)?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(found.kvs.iter().map(|pair| (text(&pair.key), text(&pair.value))).collect())
    }

    pub(crate) async fn count_prefix(&self, address: &str, prefix: &str) -> Result<u64, ClientError> {
        let range = Range { count_only: true, ..Range::with_prefix(prefix.into()) };
        Ok(self.dial(address).await?.call(RANGE, &range).await.map_err(with_remedy)?.count.unsigned_abs())
    }

    /// Deletes keys in one request and returns their number. For the client's own prefix, also revokes
    /// its leases.
    pub(crate) async fn delete_prefix(&self, address: &str, prefix: &str) -> Result<u64, ClientError> {
        let mut session = self.dial(address).await?;
        let done = session.call(DELETE, &deletion(prefix)?).await.map_err(with_remedy)?;
        if prefix == self.0.settings.prefix {
            // Best effort: the leases expire within seconds.
            let _ = session.revoke_all().await;
        }
        Ok(done.deleted.unsigned_abs())
    }
}

fn deletion(prefix: &str) -> Result<DeleteRange, ClientError> {
    if prefix.is_empty() {
        return Err(ClientError::refused("an empty prefix would match every key"));
    }
    let Range { key, range_end, .. } = Range::with_prefix(prefix.into());
    Ok(DeleteRange { key, range_end })
}

fn with_remedy(mut error: ClientError) -> ClientError {
    if errors::is(&error, PERMISSION_DENIED) {
        error.reason += "; set --opt prefix to a prefix on which the user has the permission `readwrite`";
    }
    error
}

/// Reads a metric without labels from Prometheus text, which writes large integers with an exponent.
pub(super) fn metric(page: &str, name: &str) -> Option<u64> {
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    value.parse::<f64>().ok().map(|value| value as u64)
}
