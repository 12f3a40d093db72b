//! The descriptor of Redis.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::DRIVER;
use crate::clients::product::data::DataSign;
use crate::clients::product::login::{Options, PAIR_DISTANCE, login, value_of};
use crate::clients::product::settings::ContainerSettings;
use crate::clients::product::usual_client::UsualClient;
use crate::clients::product::{PasswordFlag, Product, Proxies, TlsSettings};
use crate::io::transport::Transport;

pub(in crate::clients) static PRODUCT: Product = Product {
    images: &[
        "redis",
        "redis-sentinel",
        "redis-cluster",
        "redis-stack",
        "redis-stack-server",
        "valkey",
        "valkey-sentinel",
        "valkey-cluster",
        "keydb",
        "dragonfly",
    ],
    programs: &[
        "redis-server",
        "redis-sentinel",
        "valkey-server",
        "valkey-sentinel",
        "keydb-server",
        "dragonfly",
    ],
    tools: &["redis-cli", "valkey-cli", "redis-benchmark"],
    port_settings: &["port", "tls-port", "REDIS_PORT_NUMBER", "REDIS_TLS_PORT_NUMBER"],
    usual_files: &[
        "/usr/local/etc/redis/redis.conf",
        "/etc/redis/redis.conf",
        "/redis-stack.conf",
        "/opt/bitnami/redis/etc/redis.conf",
    ],
    cluster_marks: &[
        "replicaof",
        "slaveof",
        "cluster-enabled",
        "--cluster",
        "_nodes",
        "replication_mode",
        "master_host",
    ],
    precedence: 0,
    data: &[
        DataSign::Directory { name: "appendonlydir", entry: "" },
        DataSign::Ending(".rdb"),
        DataSign::Ending(".aof"),
        // The last line of the file in which Redis Cluster keeps its state, under any name.
        DataSign::StateLine("vars currentEpoch "),
    ],
    proxies: &Proxies { names: &["predixy", "nutcracker"], ..Proxies::NONE },
    has_sentinels: true,
    logins,
    secret_settings: &["requirepass", "masterauth", "primaryauth", "sentinel-pass", "tls-key-file-pass"],
    password_flag: Some(PasswordFlag {
        tools: &["redis-cli", "valkey-cli", "keydb-cli", "redis-benchmark"],
        flag: "-a",
        is_joined: false,
    }),
    tls: Some(TlsSettings {
        certificate: &[
            "tls-cert-file",
            "REDIS_TLS_CERT_FILE",
            "VALKEY_TLS_CERT_FILE",
            "REDIS_SENTINEL_TLS_CERT_FILE",
        ],
        key: &["tls-key-file", "REDIS_TLS_KEY_FILE", "VALKEY_TLS_KEY_FILE"],
        authority: &["tls-ca-cert-file", "REDIS_TLS_CA_FILE", "VALKEY_TLS_CA_FILE"],
    }),
    url_schemes: &["redis", "valkey"],
    is_loading: Some(|stream, login| Box::pin(is_loading(stream, login))),
    usual_client: Some(&USUAL_CLIENT),
    ..Product::new(&DRIVER, 6379)
};

const USUAL_CLIENT: UsualClient = UsualClient {
    calls: &[
        "redis-cli",
        "valkey-cli",
        r#"REDISCLI_AUTH="$REDIS_PASSWORD" redis-cli"#,
        r#"REDISCLI_AUTH="$VALKEY_PASSWORD" valkey-cli"#,
    ],
    greeting: &["info"],
    proof: "redis_version",
    settings: Some(&["config", "get", "*"]),
    versions: &[("valkey_version", "Valkey"), ("redis_version", "Redis")],
    ping: &["ping"],
    write: &["set", "stormglass-steps", "1"],
    read: &["exists", "stormglass-steps"],
    port_flags: Some(("--port", "-p")),
    password_flag: Some(("--requirepass", "REDISCLI_AUTH")),
};

const PASSWORD: &[&str] = &[
    "requirepass",
    "REDIS_PASSWORD",
    "VALKEY_PASSWORD",
    "KEYDB_PASSWORD",
    "DFLY_requirepass",
    "REDISCLI_AUTH",
];
pub(crate) const SENTINEL_PASSWORD: &[&str] =
    &["requirepass", "REDIS_SENTINEL_PASSWORD", "VALKEY_SENTINEL_PASSWORD"];
const STILL_LOADING: &[u8] = b"-LOADING";

fn logins(settings: &ContainerSettings) -> Vec<Options> {
    let mut all = Vec::new();
    for password in settings.values(PASSWORD) {
        all.push(login("", &password));
        // Only this form also suits a replica that has no password of its own.
        all.push(login("default", &password));
    }
    // A rule of an ACL is `user NAME on >PASSWORD ~* +@all`.
    for (at, user) in settings.placed(&["user"]) {
        let mut rules =
            settings.words[at + 1..].iter().take_while(|word| *word != "user").take(PAIR_DISTANCE);
        all.extend(rules.find_map(|rule| rule.strip_prefix('>')).map(|password| login(&user, password)));
    }
    all
}

async fn is_loading(mut stream: Box<dyn Transport>, login: &Options) -> io::Result<bool> {
    let user = value_of(login, "user");
    let password = value_of(login, "password");
    let words = Vec::from_iter(["AUTH"].into_iter().chain(user).chain(password));
    let bulks = Vec::from_iter(words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
    let login = password.map(|_| format!("*{}\r\n{}", words.len(), bulks.concat()));
    stream.write_all(format!("{}PING\r\nQUIT\r\n", login.unwrap_or_default()).as_bytes()).await?;
    let mut answers = Vec::new();
    // A server with TLS resets the connection.
    let _ = stream.take(1024).read_to_end(&mut answers).await;
    Ok(answers.split(|byte| *byte == b'\n').any(|line| line.starts_with(STILL_LOADING)))
}
