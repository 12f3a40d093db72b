//! The descriptor of etcd.

use super::DRIVER;
use crate::clients::product::data::DataSign;
use crate::clients::product::login::{Options, Variables, in_variables, login, variables};
use crate::clients::product::settings::ContainerSettings;
use crate::clients::product::usual_client::UsualClient;
use crate::clients::product::{Product, Proxies, TlsSettings};

pub(in crate::clients) static PRODUCT: Product = Product {
    images: &["etcd"],
    programs: &["etcd"],
    tools: &["etcdctl"],
    cluster_marks: &["initial-cluster", "initial_cluster", "discovery"],
    precedence: 1,
    data: &[DataSign::Directory { name: "member", entry: "wal" }],
    proxies: &Proxies { programs: &["grpc-proxy"], ..Proxies::NONE },
    is_coordinator: true,
    logins,
    tls: Some(TlsSettings {
        certificate: &["cert-file", "ETCD_CERT_FILE"],
        key: &["key-file", "ETCD_KEY_FILE"],
        authority: &["trusted-ca-file", "ETCD_TRUSTED_CA_FILE"],
    }),
    workload_defaults: super::own_client_defaults,
    usual_client: Some(&USUAL_CLIENT),
    ..Product::new(&DRIVER, 2379)
};

const USUAL_CLIENT: UsualClient = UsualClient {
    calls: &["etcdctl"],
    greeting: &["get", "stormglass-steps", "--write-out=fields"],
    proof: "Revision",
    settings: None,
    versions: &[],
    ping: &["endpoint", "health"],
    write: &["put", "stormglass-steps", "1"],
    read: &["get", "stormglass-steps", "--print-value-only"],
    port_flags: None,
    password_flag: None,
};

const USERS: &[Variables] = &[variables(&[], "root", &["ETCD_ROOT_PASSWORD"])];

fn logins(settings: &ContainerSettings) -> Vec<Options> {
    let user = settings.variable(&["ETCDCTL_USER"]).unwrap_or_default();
    let of_tool = user.split_once(':').map(|(user, password)| login(user, password));
    in_variables(USERS, settings).into_iter().chain(of_tool).collect()
}
