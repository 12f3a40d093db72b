//! Finds the logins that the settings of a server suggest, for the official images and those of Bitnami.

use percent_encoding::percent_decode_str;

use super::settings::Settings;
use crate::types::TargetOptions;

/// A server that has other users must not see many failed attempts.
const MAX_LOGINS: usize = 8;
/// How many words may lie between a user and its password in a configuration.
const PAIR_DISTANCE: usize = 8;

/// Values for `--opt`, as names and values.
pub(super) type Options = Vec<(String, String)>;

/// The variables with which an image creates one user.
struct Variables {
    user: &'static [&'static str],
    usual_user: &'static str,
    password: &'static [&'static str],
}

const fn variables(
    user: &'static [&'static str],
    usual_user: &'static str,
    password: &'static [&'static str],
) -> Variables {
    Variables { user, usual_user, password }
}

const POSTGRES: &[Variables] = &[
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
const POSTGRES_DATABASE: &[&str] = &["POSTGRES_DB", "POSTGRES_DATABASE", "POSTGRESQL_DATABASE"];
/// The documented default of the image Spilo.
const SPILO_PASSWORD: &str = "zalando";
const MYSQL: &[Variables] = &[
    variables(
        &["MYSQL_ROOT_USER", "MARIADB_ROOT_USER"],
        "root",
        &["MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD"],
    ),
    variables(&[], "root", &["MYSQL_MASTER_ROOT_PASSWORD", "MARIADB_MASTER_ROOT_PASSWORD"]),
    variables(&["MYSQL_USER", "MARIADB_USER"], "", &["MYSQL_PASSWORD", "MARIADB_PASSWORD"]),
];
const MYSQL_DATABASE: &[&str] = &["MYSQL_DATABASE", "MARIADB_DATABASE"];
const MONGODB_ROOT: &[Variables] = &[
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
const MONGODB_USER: &[Variables] = &[variables(&["MONGODB_USERNAME"], "", &["MONGODB_PASSWORD"])];
const RABBITMQ: &[Variables] = &[
    variables(&["RABBITMQ_DEFAULT_USER"], "guest", &["RABBITMQ_DEFAULT_PASS"]),
    variables(&["RABBITMQ_USERNAME"], "user", &["RABBITMQ_PASSWORD"]),
];
const NATS: &[Variables] = &[variables(&["NATS_USERNAME", "NATS_USER"], "nats", &["NATS_PASSWORD"])];
const ETCD: &[Variables] = &[variables(&[], "root", &["ETCD_ROOT_PASSWORD"])];
const REDIS_PASSWORD: &[&str] = &[
    "requirepass",
    "REDIS_PASSWORD",
    "VALKEY_PASSWORD",
    "KEYDB_PASSWORD",
    "DFLY_requirepass",
    "REDISCLI_AUTH",
];
pub(super) const SENTINEL_PASSWORD: &[&str] =
    &["requirepass", "REDIS_SENTINEL_PASSWORD", "VALKEY_SENTINEL_PASSWORD"];
const CONSUL_TOKEN: &[&str] = &["initial_management", "master", "acl_master_token", "CONSUL_HTTP_TOKEN"];

/// Leaves out the empty values.
pub(super) fn options(values: &[(&str, &str)]) -> Options {
    let set = values.iter().filter(|(_, value)| !value.is_empty());
    set.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

pub(super) fn value_of<'a>(options: &'a Options, name: &str) -> Option<&'a str> {
    options.iter().rfind(|(own, _)| own == name).map(|(_, value)| value.as_str())
}

fn login(user: &str, password: &str) -> Options {
    options(&[("user", user), ("password", password)])
}

fn with(mut login: Options, name: &str, value: &str) -> Options {
    login.extend(options(&[(name, value)]));
    login
}

/// Returns the logins to try, the likeliest first. `servers` have them in their own settings, and the `others` may have
/// them in URLs. What the user has `given` replaces what is found.
pub(super) fn candidates(
    protocol: &str,
    servers: &[&Settings],
    others: &[Settings],
    given: &TargetOptions,
) -> Vec<Options> {
    let mut all = Vec::from_iter(servers.iter().flat_map(|settings| of_server(protocol, settings)));
    all.extend(servers.iter().copied().chain(others).flat_map(|settings| in_urls(protocol, settings)));
    if let Some(user) = given.get("user") {
        all.retain(|login| value_of(login, "user") == Some(user));
    }
    let mut distinct = Vec::new();
    for mut login in all {
        login.retain(|(name, _)| given.get(name).is_none());
        if !distinct.contains(&login) && !login.is_empty() && distinct.len() < MAX_LOGINS {
            distinct.push(login);
        }
    }
    // The defaults of the client suit a server without a login.
    distinct.push(Options::new());
    distinct
}

fn of_server(protocol: &str, settings: &Settings) -> Vec<Options> {
    match protocol {
        "postgres" => postgres(settings),
        "mysql" => {
            let database = settings.variable(MYSQL_DATABASE).unwrap_or_default();
            let logins = in_variables(MYSQL, settings).into_iter();
            logins.map(|login| with(login, "database", &database)).collect()
        }
        "mongodb" => {
            let database = settings.variable(&["MONGODB_DATABASE"]).unwrap_or_default();
            let users = in_variables(MONGODB_USER, settings).into_iter();
            let users =
                users.map(|login| with(with(login, "database", &database), "auth-database", &database));
            in_variables(MONGODB_ROOT, settings).into_iter().chain(users).collect()
        }
        "redis" => redis(settings),
        "etcd" => {
            let user = settings.variable(&["ETCDCTL_USER"]).unwrap_or_default();
            let of_tool = user.split_once(':').map(|(user, password)| login(user, password));
            in_variables(ETCD, settings).into_iter().chain(of_tool).collect()
        }
        "nats" => {
            let mut all = in_pairs(settings, &["user", "username"], &["pass", "password"]);
            all.extend(in_variables(NATS, settings));
            all.extend(tokens(settings, &["auth", "token", "NATS_TOKEN"]));
            all
        }
        "rabbitmq" => {
            let mut all = in_variables(RABBITMQ, settings);
            all.extend(in_pairs(settings, &["default_user", "name"], &["default_pass", "password"]));
            // Bitnami's default.
            all.extend(settings.variable(&["BITNAMI_APP_NAME"]).map(|_| login("user", "bitnami")));
            all.push(Options::new());
            let hosts = settings.values(&["RABBITMQ_DEFAULT_VHOST", "RABBITMQ_VHOST", "default_vhost"]);
            all.into_iter()
                .map(|login| with(login, "vhost", hosts.first().map_or("", String::as_str)))
                .collect()
        }
        "consul" => tokens(settings, CONSUL_TOKEN),
        _ => Vec::new(),
    }
}

fn in_variables(all: &[Variables], settings: &Settings) -> Vec<Options> {
    let read = |variables: &Variables| {
        let user = settings.variable(variables.user);
        let password = settings.variable(variables.password);
        let is_set = user.is_some() || password.is_some() && !variables.usual_user.is_empty();
        is_set.then(|| login(user.as_deref().unwrap_or(variables.usual_user), &password.unwrap_or_default()))
    };
    all.iter().filter_map(read).collect()
}

/// Finds users with a password right after them.
fn in_pairs(settings: &Settings, user: &[&str], password: &[&str]) -> Vec<Options> {
    let passwords = settings.placed(password);
    let with_password = |(at, user): (usize, String)| {
        let (_, password) = passwords.iter().find(|(own, _)| (at..=at + PAIR_DISTANCE).contains(own))?;
        Some(login(&user, password))
    };
    settings.placed(user).into_iter().filter_map(with_password).collect()
}

fn tokens(settings: &Settings, names: &[&str]) -> Vec<Options> {
    settings.values(names).iter().map(|token| options(&[("token", token)])).collect()
}

fn postgres(settings: &Settings) -> Vec<Options> {
    let mut logins = in_variables(POSTGRES, settings);
    // Patroni's configuration also has users that only replicate.
    let mut configured = in_pairs(settings, &["username"], &["password"]);
    configured.sort_by_key(|login| value_of(login, "user") != Some("postgres"));
    logins.extend(configured);
    logins.extend(settings.variable(&["SCOPE", "SPILO_PROVIDER"]).map(|_| login("postgres", SPILO_PASSWORD)));
    let database = settings.variable(POSTGRES_DATABASE);
    let with_databases = |login: Options| {
        // The official image names the database after the user, and every server has `postgres`.
        let own = database.as_deref().or(value_of(&login, "user")).unwrap_or_default();
        [with(login.clone(), "database", own), with(login, "database", "postgres")]
    };
    logins.into_iter().flat_map(with_databases).collect()
}

fn redis(settings: &Settings) -> Vec<Options> {
    let mut all = Vec::new();
    for password in settings.values(REDIS_PASSWORD) {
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

fn in_urls(protocol: &str, settings: &Settings) -> Vec<Options> {
    let schemes: &[&str] = match protocol {
        "rabbitmq" => &["amqp"],
        "redis" => &["redis", "valkey"],
        "mysql" => &["mysql", "mariadb"],
        _ => &[protocol],
    };
    let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let read = |text: &str| {
        // The URL of a replica set has several hosts.
        let url = url::Url::parse(text.split(',').next()?).ok()?;
        schemes.iter().find(|scheme| url.scheme().starts_with(*scheme))?;
        let login = login(&decoded(url.username()), &decoded(url.password()?));
        let path = text.split_once("://")?.1.split('?').next()?.split_once('/');
        let name = decoded(path.map_or("", |(_, name)| name));
        Some(match protocol {
            "postgres" | "mysql" => with(login, "database", &name),
            "mongodb" => {
                let source = text.split_once("authSource=").and_then(|(_, rest)| rest.split('&').next());
                with(with(login, "database", &name), "auth-database", source.unwrap_or(&name))
            }
            "rabbitmq" => with(login, "vhost", &name),
            _ => login,
        })
    };
    settings.environment.values().filter_map(|value| read(value)).collect()
}
