//! The descriptor of MySQL and MariaDB.

use super::{DRIVER, WITH_ROLES};
use crate::clients::product::data::DataSign;
use crate::clients::product::login::{Options, Variables, in_variables, options, variables, with};
use crate::clients::product::settings::ContainerSettings;
use crate::clients::product::shape::{ClientChanges, Shape};
use crate::clients::product::usual_client::UsualClient;
use crate::clients::product::{PasswordFlag, Product, Proxies, Variant};

pub(in crate::clients) static PRODUCT: Product = Product {
    images: &[
        "mysql",
        "mysql-server",
        "mariadb",
        "mariadb-galera",
        "percona",
        "percona-server",
        "percona-xtradb-cluster",
    ],
    programs: &["mysqld", "mariadbd"],
    tools: &["mysql", "mariadb", "mysqlsh", "mysqldump", "mysqladmin"],
    port_settings: &["port", "MYSQL_TCP_PORT", "MYSQL_PORT_NUMBER", "MARIADB_PORT_NUMBER"],
    cluster_marks: &[
        "wsrep",
        "galera",
        "replicat",
        "server-id",
        "server_id",
        "master_host",
        "source_host",
        "cluster_join",
    ],
    precedence: 4,
    data: &[DataSign::Marker("ibdata1")],
    variants: &[
        Variant {
            target: "galera",
            images: &[],
            marks: &["gcomm:", "mariadb-galera", "mariadb_galera", "xtradb-cluster"],
        },
        Variant { target: "mariadb", images: &["mariadb"], marks: &[] },
    ],
    proxies: &Proxies {
        names: &["maxscale", "mysql-router", "mysqlrouter"],
        programs: &["mysqlrouter"],
        poolers: &["proxysql", "maxscale", "mysql-router"],
        // Those of ProxySQL and MySQL Router.
        ports: &[6033, 6446],
        ..Proxies::NONE
    },
    logins,
    password_flag: Some(PasswordFlag {
        tools: &["mysql", "mysqladmin", "mysqldump", "mysqlsh", "mariadb", "mariadb-admin", "mariadb-dump"],
        flag: "-p",
        is_joined: true,
    }),
    url_schemes: &["mysql", "mariadb"],
    url_options: |path, _| options(&[("database", path)]),
    url: Some(|access, address| access.login_url("mysql", address, None)),
    own_fields: &["database"],
    client_changes,
    usual_client: Some(&USUAL_CLIENT),
    ..Product::new(&DRIVER, 3306)
};

macro_rules! mysql_table {
    () => {
        "create database if not exists stormglass; create table if not exists stormglass.steps (n int primary key)"
    };
}

const USUAL_CLIENT: UsualClient = UsualClient {
    calls: &[
        r#"MYSQL_PWD="${MYSQL_ROOT_PASSWORD:-$MARIADB_ROOT_PASSWORD}" mariadb -NB -h 127.0.0.1 -u root"#,
        r#"MYSQL_PWD="$MYSQL_ROOT_PASSWORD" mysql -NB -h 127.0.0.1 -u root"#,
    ],
    greeting: &["-e", "show global variables"],
    proof: "version",
    settings: None,
    versions: &[("version", "MySQL")],
    ping: &["-e", "select 'ready'"],
    // A change of the schema is always synced, so the mark is a row.
    write: &["-e", concat!(mysql_table!(), "; replace into stormglass.steps values (1)")],
    read: &["-e", concat!(mysql_table!(), "; select count(*) from stormglass.steps")],
    port_flags: None,
    password_flag: None,
};

const USERS: &[Variables] = &[
    variables(
        &["MYSQL_ROOT_USER", "MARIADB_ROOT_USER"],
        "root",
        &["MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD"],
    ),
    variables(&[], "root", &["MYSQL_MASTER_ROOT_PASSWORD", "MARIADB_MASTER_ROOT_PASSWORD"]),
    variables(&["MYSQL_USER", "MARIADB_USER"], "", &["MYSQL_PASSWORD", "MARIADB_PASSWORD"]),
];
const DATABASE: &[&str] = &["MYSQL_DATABASE", "MARIADB_DATABASE"];

fn logins(settings: &ContainerSettings) -> Vec<Options> {
    let database = settings.variable(DATABASE).unwrap_or_default();
    let logins = in_variables(USERS, settings).into_iter();
    logins.map(|login| with(login, "database", &database)).collect()
}

fn client_changes(shape: &Shape) -> ClientChanges {
    ClientChanges {
        driver: Some(&WITH_ROLES),
        // Stock servers allow anomalies at their default isolation level, so transactions must be asked for.
        default_workload: Some("set"),
        ..ClientChanges::for_sql(shape)
    }
}
