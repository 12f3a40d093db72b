//! The descriptor of MongoDB.

use super::DRIVER;
use super::login::USUAL_AUTH_DATABASE;
use crate::clients::product::data::DataSign;
use crate::clients::product::login::{Options, Variables, in_variables, options, variables, with};
use crate::clients::product::settings::ContainerSettings;
use crate::clients::product::shape::{ClientChanges, FoundServers, Shape};
use crate::clients::product::{PasswordFlag, Product, Proxies, TlsSettings};
use crate::types::Access;
use crate::types::masking::url_encode;

pub(in crate::clients) static PRODUCT: Product = Product {
    images: &[
        "mongo",
        "mongodb",
        "mongodb-sharded",
        "mongodb-community-server",
        "mongodb-enterprise-server",
        "percona-server-mongodb",
    ],
    programs: &["mongod"],
    tools: TOOLS,
    port_settings: &["port", "MONGODB_PORT_NUMBER"],
    cluster_marks: &["replset", "replica_set", "rs.initiate", "configdb", "sharding"],
    precedence: 5,
    data: &[DataSign::Marker("WiredTiger")],
    proxies: &Proxies {
        programs: &["mongos"],
        has_routers: true,
        router_variable: Some(("MONGODB_SHARDING_MODE", "mongos")),
        ..Proxies::NONE
    },
    has_one_primary: true,
    logins,
    password_flag: Some(PasswordFlag { tools: TOOLS, flag: "-p", is_joined: false }),
    tls: Some(TlsSettings {
        certificate: CERTIFICATE_AND_KEY,
        key: CERTIFICATE_AND_KEY,
        authority: &["tlsCAFile", "sslCAFile", "CAFile"],
    }),
    url_options,
    url: Some(url),
    own_fields: &["database", "election_timeout_ms"],
    client_changes,
    found_options,
    found_fields: &[("auth_database", "database that has the user; by default, admin")],
    ..Product::new(&DRIVER, 27017)
};

const TOOLS: &[&str] = &["mongosh", "mongo", "mongoimport", "mongorestore", "mongodump"];
const ROOT_USERS: &[Variables] = &[
    variables(
        &["MONGO_INITDB_ROOT_USERNAME", "MONGODB_INITDB_ROOT_USERNAME"],
        "",
        &["MONGO_INITDB_ROOT_PASSWORD", "MONGODB_INITDB_ROOT_PASSWORD"],
    ),
    variables(
        &["MONGODB_ROOT_USER", "MONGODB_INITIAL_PRIMARY_ROOT_USER"],
        "root",
        &["MONGODB_ROOT_PASSWORD", "MONGODB_INITIAL_PRIMARY_ROOT_PASSWORD"],
    ),
];
const USERS: &[Variables] = &[variables(&["MONGODB_USERNAME"], "", &["MONGODB_PASSWORD"])];
const CERTIFICATE_AND_KEY: &[&str] =
    &["tlsCertificateKeyFile", "certificateKeyFile", "sslPEMKeyFile", "PEMKeyFile"];
/// A MongoDB without a replica set has no transactions.
const STANDALONE_WORKLOADS: [&str; 3] = ["set", "register", "counter"];

fn logins(settings: &ContainerSettings) -> Vec<Options> {
    let database = settings.variable(&["MONGODB_DATABASE"]).unwrap_or_default();
    let users = in_variables(USERS, settings).into_iter();
    let users = users.map(|login| with(with(login, "database", &database), "auth-database", &database));
    in_variables(ROOT_USERS, settings).into_iter().chain(users).collect()
}

fn url(access: &Access, address: &str) -> String {
    let mut url = access.login_url("mongodb", address, None);
    // Older drivers require a slash between the address and the options.
    if url.ends_with(address) {
        url.push('/');
    }
    // A driver would otherwise connect to the addresses that the replica set announces, and bypass the proxy.
    url.push_str("?directConnection=true");
    if access.user.as_deref().is_some_and(|user| !user.is_empty()) {
        // By default, a driver looks for the user in the database of the path.
        let source = access.database_name.as_ref().and_then(|names| names.of_user.as_deref());
        url.push_str("&authSource=");
        url.push_str(&url_encode(source.filter(|name| !name.is_empty()).unwrap_or(USUAL_AUTH_DATABASE)));
    }
    url
}

fn url_options(path: &str, url: &str) -> Options {
    let source = url.split_once("authSource=").and_then(|(_, rest)| rest.split('&').next());
    options(&[("database", path), ("auth-database", source.unwrap_or(path))])
}

fn client_changes(shape: &Shape) -> ClientChanges {
    ClientChanges {
        workloads: shape.is_standalone.then_some(&STANDALONE_WORKLOADS),
        // The first contact sets this for a replica set that nothing initiates.
        fields: &[("members", "{{ opt.members | default('') }}")],
        shows_uncommitted: !shape.is_replicated,
        ..ClientChanges::default()
    }
}

fn found_options(servers: &FoundServers) -> Options {
    // A single server has no stronger read concern.
    if servers.has_standalone { options(&[("read-concern", "local")]) } else { Options::new() }
}
