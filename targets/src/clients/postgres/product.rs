//! The descriptor of PostgreSQL.

use std::io;

use tokio_postgres::error::SqlState;

use super::DRIVER;
use crate::clients::driver::POOLED;
use crate::clients::product::data::DataSign;
use crate::clients::product::login::{
    Options, Variables, in_pairs, in_variables, login, options, value_of, variables, with,
};
use crate::clients::product::settings::ContainerSettings;
use crate::clients::product::shape::ClientChanges;
use crate::clients::product::usual_client::UsualClient;
use crate::clients::product::{Product, Proxies, TlsSettings};
use crate::io::transport::Transport;

pub(in crate::clients) static PRODUCT: Product = Product {
    images: &[
        "postgres",
        "postgresql",
        "postgresql-repmgr",
        "postgis",
        "pgvector",
        "timescaledb",
        "timescaledb-ha",
        "patroni",
        "spilo",
    ],
    programs: &["postgres", "postmaster", "patroni"],
    tools: &["psql", "pg_dump", "pg_dumpall", "pg_restore", "pgbench", "createdb"],
    port_settings: &["port", "p", "PGPORT", "POSTGRESQL_PORT_NUMBER"],
    usual_files: &["/var/lib/postgresql/data/postgresql.conf", "/home/postgres/postgres.yml"],
    cluster_marks: &[
        "pg_basebackup",
        "primary_conninfo",
        "patroni",
        "spilo",
        "repmgr",
        "replicat",
        "etcd",
        "pg_autoctl",
        "master_host",
        "primary_host",
    ],
    precedence: 3,
    data: &[DataSign::Marker("PG_VERSION"), DataSign::Variable("PGDATA")],
    proxies: &Proxies {
        names: &["bouncer", "pgpool", "pgcat", "odyssey"],
        programs: &["pgbouncer", "pgpool"],
        poolers: &["pgbouncer", "pgpool", "pgcat", "odyssey"],
        // That of PgBouncer.
        ports: &[6432],
        ..Proxies::NONE
    },
    has_one_primary: true,
    logins,
    tls: Some(TlsSettings {
        certificate: &["ssl_cert_file", "POSTGRESQL_TLS_CERT_FILE"],
        key: &["ssl_key_file", "POSTGRESQL_TLS_KEY_FILE"],
        authority: &["ssl_ca_file", "POSTGRESQL_TLS_CA_FILE"],
    }),
    url_schemes: &["postgres", "postgresql"],
    url_options: |path, _| options(&[("database", path)]),
    url: Some(|access, address| access.login_url("postgresql", address, access.user.as_deref())),
    own_fields: &["database"],
    // Any container may be a pooler.
    container_fields: &[(POOLED, "true")],
    client_changes: ClientChanges::for_sql,
    is_loading: Some(|stream, login| Box::pin(is_loading(stream, login))),
    usual_client: Some(&USUAL_CLIENT),
    ..Product::new(&DRIVER, 5432)
};

const USUAL_CLIENT: UsualClient = UsualClient {
    // While an image sets up a new database, its server listens only on a socket file.
    calls: &[
        r#"PGPASSWORD="$POSTGRES_PASSWORD" psql -wAt -h 127.0.0.1 -U "${POSTGRES_USER:-postgres}" -d postgres"#,
    ],
    greeting: &["-c", "select name, setting from pg_settings"],
    proof: "server_version",
    settings: None,
    versions: &[("server_version", "PostgreSQL")],
    ping: &["-c", "select 'ready'"],
    write: &["-c", "create table if not exists stormglass_steps ()"],
    read: &["-c", "select count(*) from pg_tables where tablename = 'stormglass_steps'"],
    port_flags: None,
    password_flag: None,
};

const USERS: &[Variables] = &[
    variables(
        &["POSTGRES_USER", "POSTGRES_USERNAME", "POSTGRESQL_USERNAME", "POSTGRESQL_USER"],
        "postgres",
        &["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD"],
    ),
    variables(
        &[],
        "postgres",
        &["POSTGRES_POSTGRES_PASSWORD", "POSTGRESQL_POSTGRES_PASSWORD", "POSTGRESQL_ADMIN_PASSWORD"],
    ),
    variables(
        &["PATRONI_SUPERUSER_USERNAME", "PGUSER_SUPERUSER"],
        "postgres",
        &["PATRONI_SUPERUSER_PASSWORD", "PGPASSWORD_SUPERUSER"],
    ),
    variables(&["PGUSER", "DB_USER"], "postgres", &["PGPASSWORD", "DB_PASSWORD"]),
];
const DATABASE: &[&str] = &["POSTGRES_DB", "POSTGRES_DATABASE", "POSTGRESQL_DATABASE"];
/// The documented default of the image Spilo.
const SPILO_PASSWORD: &str = "zalando";

fn logins(settings: &ContainerSettings) -> Vec<Options> {
    let mut logins = in_variables(USERS, settings);
    // Patroni's configuration also has users that only replicate.
    let mut configured = in_pairs(settings, &["username"], &["password"]);
    configured.sort_by_key(|login| value_of(login, "user") != Some("postgres"));
    logins.extend(configured);
    logins.extend(settings.variable(&["SCOPE", "SPILO_PROVIDER"]).map(|_| login("postgres", SPILO_PASSWORD)));
    let database = settings.variable(DATABASE);
    let with_databases = |login: Options| {
        // The official image names the database after the user, and every server has `postgres`.
        let own = database.as_deref().or(value_of(&login, "user")).unwrap_or_default();
        [with(login.clone(), "database", own), with(login, "database", "postgres")]
    };
    logins.into_iter().flat_map(with_databases).collect()
}

async fn is_loading(stream: Box<dyn Transport>, login: &Options) -> io::Result<bool> {
    let user = value_of(login, "user");
    let password = value_of(login, "password");
    let mut config = tokio_postgres::Config::new();
    config.user(user.unwrap_or("postgres")).password(password.unwrap_or_default());
    config.dbname(value_of(login, "database").unwrap_or("postgres"));
    let refusal = config.connect_raw(stream, tokio_postgres::NoTls).await.err();
    Ok(refusal.is_some_and(|error| error.code() == Some(&SqlState::CANNOT_CONNECT_NOW)))
}
