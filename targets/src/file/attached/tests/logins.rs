//! The logins and secrets in settings.

use super::super::secrets::Collector;
use super::super::{logins, tls};
use super::*;
use crate::TargetOptions;
use crate::clients::product::login;
use crate::clients::product::settings::ContainerSettings;

fn given(options: &[(&str, &str)]) -> TargetOptions {
    TargetOptions { options: login::options(options), ..TargetOptions::default() }
}

/// Returns each login as `name=value` words.
fn tried(
    protocol: &str,
    server: &ServiceOutline,
    others: &[ServiceOutline],
    given: &TargetOptions,
) -> Vec<String> {
    let others = Vec::from_iter(others.iter().map(ContainerSettings::of_outline));
    let all = logins::candidates(
        Product::of(protocol).unwrap(),
        &[&ContainerSettings::of_outline(server)],
        &others,
        given,
    );
    let words = |login: &Options| {
        Vec::from_iter(login.iter().map(|(name, value)| format!("{name}={value}"))).join(" ")
    };
    all.iter().map(words).collect()
}

#[track_caller]
fn assert_first(protocol: &str, server: ServiceOutline, expected: &str) {
    assert_eq!(tried(protocol, &server, &[], &given(&[]))[0], expected);
}

#[test]
fn the_variables_of_the_official_and_the_bitnami_images_give_the_login() {
    for (protocol, variables, expected) in [
        ("postgres", "POSTGRES_PASSWORD=p", "user=postgres password=p database=postgres"),
        ("postgres", "POSTGRES_USER=u POSTGRES_PASSWORD=p", "user=u password=p database=u"),
        (
            "postgres",
            "POSTGRESQL_USERNAME=u POSTGRESQL_PASSWORD=p POSTGRESQL_DATABASE=d",
            "user=u password=p database=d",
        ),
        ("postgres", "PATRONI_SUPERUSER_PASSWORD=p", "user=postgres password=p database=postgres"),
        (
            "postgres",
            "POSTGRES_PASSWORD_FILE=/run/secrets/login",
            "user=postgres password=filed database=postgres",
        ),
        ("mysql", "MYSQL_ROOT_PASSWORD=p MYSQL_USER=u MYSQL_PASSWORD=q", "user=root password=p"),
        ("mysql", "MARIADB_USER=u MARIADB_PASSWORD=q MARIADB_DATABASE=d", "user=u password=q database=d"),
        ("mongodb", "MONGO_INITDB_ROOT_USERNAME=u MONGO_INITDB_ROOT_PASSWORD=p", "user=u password=p"),
        ("mongodb", "MONGODB_ROOT_PASSWORD_FILE=/run/secrets/login", "user=root password=filed"),
        (
            "mongodb",
            "MONGODB_USERNAME=u MONGODB_PASSWORD=p MONGODB_DATABASE=d",
            "user=u password=p database=d auth-database=d",
        ),
        (
            "rabbitmq",
            "RABBITMQ_DEFAULT_USER=u RABBITMQ_DEFAULT_PASS=p RABBITMQ_DEFAULT_VHOST=v",
            "user=u password=p vhost=v",
        ),
        ("rabbitmq", "RABBITMQ_PASSWORD=p", "user=user password=p"),
        ("redis", "REDIS_PASSWORD=p", "password=p"),
        ("etcd", "ETCD_ROOT_PASSWORD=p", "user=root password=p"),
        ("consul", r#"CONSUL_LOCAL_CONFIG={"acl":{"tokens":{"initial_management":"t"}}}"#, "token=t"),
        ("zookeeper", "ZOO_MY_ID=1", ""),
    ] {
        let server = with_file("/run/secrets/login", "filed\n", service("db", "", ""));
        assert_first(protocol, with_variables(variables, server), expected);
    }
}

#[test]
fn commands_and_configurations_give_the_login() {
    let started = |command| {
        with_variables("WORD=v", with_file("/run/secrets/login", "filed\n", service("db", "", command)))
    };
    for (protocol, command, expected) in [
        ("redis", "redis-server --requirepass 'a b'", "password=a b"),
        ("redis", "redis-server --requirepass pa$word", "password=pa$word"),
        ("redis", r#"sh -c 'exec redis-server --requirepass "${WORD:?unset}"'"#, "password=v"),
        ("redis", r#"sh -c 'redis-server --requirepass "$(cat /run/secrets/login)"'"#, "password=filed"),
        ("redis", "redis-server --requirepass $(WORD)", "password=v"),
        ("redis", r#"sh -c 'printf "port 1\nrequirepass $WORD\n" >r.conf'"#, "password=v"),
        ("nats", "--jetstream --user u --pass p", "user=u password=p"),
        ("nats", "-js --auth=t", "token=t"),
    ] {
        assert_first(protocol, started(command), expected);
    }
    for (protocol, path, text, expected) in [
        ("redis", "/r.conf", "# requirepass foobared\nrequirepass \"a,b\" # ours\n", "password=a,b"),
        ("redis", "/users.acl", "user default off\nuser app on >p ~* +@all\n", "user=app password=p"),
        ("nats", "/n.conf", "authorization { users = [{user: u, password: $WORD}] }", "user=u password=v"),
        ("rabbitmq", "/r.conf", "default_user = u\ndefault_pass = p\n", "user=u password=p"),
        (
            "postgres",
            "/patroni.yml",
            "replication:\n  username: r\n  password: q\nsuperuser:\n  username: postgres\n  password: 'p'\n",
            "user=postgres password=p database=postgres",
        ),
    ] {
        assert_first(protocol, with_file(path, text, started("")), expected);
    }
}

#[test]
fn the_url_of_an_application_gives_a_login_that_the_server_has_only_as_a_hash() {
    let urls = "A=amqp://u:p%40@mq/shop B=mongodb://m:q@a:1,b:2/d?authSource=admin C=postgres://db/d";
    let app = [with_variables(urls, service("app", "own", ""))];
    let tried = |protocol| tried(protocol, &service("db", "", ""), &app, &given(&[]));
    assert_eq!(tried("rabbitmq"), ["user=u password=p@ vhost=shop", ""]);
    assert_eq!(tried("mongodb"), ["user=m password=q database=d auth-database=admin", ""]);
    assert_eq!(tried("postgres"), [""]);
}

#[test]
fn an_option_replaces_what_is_found() {
    let server = with_variables("MYSQL_ROOT_PASSWORD=p MYSQL_USER=u MYSQL_PASSWORD=q", service("db", "", ""));
    assert_eq!(tried("mysql", &server, &[], &given(&[("user", "u")])), ["password=q", ""]);
    assert_eq!(tried("mysql", &server, &[], &given(&[("user", "other")])), [""]);
    assert_eq!(tried("mysql", &server, &[], &given(&[("password", "x")])), ["user=root", "user=u", ""]);
}

#[test]
fn tls_follows_plain_text_and_trusts_the_files_of_the_server() {
    let mut server =
        service("db", "", "--tls-cert-file /t/db.crt --tls-key-file /t/db.key --tls-ca-cert-file /t/ca.crt");
    for (path, text) in [("/t/db.crt", "own"), ("/t/db.key", "PRIVATE KEY"), ("/t/ca.crt", "authority")] {
        server = with_file(path, text, server);
    }
    let settings = ContainerSettings::of_outline(&server);
    let ways = tls::candidates(Product::of("redis").unwrap(), &[&settings], &given(&[]));
    let contents = |way: usize, name| {
        login::value_of(&ways[way], name).map(|path| std::fs::read_to_string(path).unwrap())
    };
    assert_eq!(ways.iter().map(Vec::len).collect::<Vec<_>>(), [0, 2, 4]);
    assert_eq!(contents(1, "tls-ca").unwrap(), "authority\nown\n");
    assert_eq!(contents(2, "tls-key").unwrap(), "PRIVATE KEY");
    assert_eq!(
        tls::candidates(Product::of("redis").unwrap(), &[&settings], &given(&[("tls", "false")])),
        [Options::new()]
    );
}

#[test]
fn secrets_are_found_in_every_setting_and_told_from_ordinary_words() {
    let variables = "POSTGRES_USER=shopkeeper POSTGRES_PASSWORD=postgres OTHER_PASSWORD=shopkeeper PIN_TOKEN=1234 \
                     SECRET_KEY_BASE=made-up-1 URL=amqp://u:made%2Dup-2@mq ALLOW_EMPTY_PASSWORD=yes \
                     DB_PASSWORD_FILE=/run/secrets/db PASSWORD_ENCRYPTION=scram-sha-256";
    let command =
        "sh -c 'echo password changed; tool --token made-up-3 --db-password=made-up-4 redis://:made-up-5@db'";
    let mut app = with_variables(variables, service("app", "own", command));
    app = with_file("/run/secrets/db", "made-up-6\n", with_file("/a.conf", "requirepass made-up-7", app));
    app.secrets.push("made-up-8\n".to_owned());
    let secrets = Collector::of(&[app]).secrets;
    let expected = (1..=8).map(|number| format!("made-up-{number}")).chain(["made%2Dup-2".to_owned()]);
    assert_eq!(secrets.distinct, expected.collect());
    assert_eq!(Vec::from_iter(&secrets.ordinary), ["1234", "postgres", "shopkeeper"]);
}

#[test]
fn a_given_file_for_tls_is_never_ignored() {
    let settings = ContainerSettings::of_outline(&service("db", "", ""));
    let ways = |options: &[(&str, &str)]| {
        tls::candidates(Product::of("postgres").unwrap(), &[&settings], &given(options))
    };
    assert_eq!(ways(&[("tls-ca", "ca.crt")]), [login::options(&[("tls", "true")])]);
    assert_eq!(ways(&[("tls", "true")]), [Options::new()]);
    assert!(tls::check_identity(&given(&[("tls-cert", "a.crt")])).is_err());
    assert!(tls::check_identity(&given(&[("tls-cert", "a.crt"), ("tls-key", "a.key")])).is_ok());
}

#[test]
fn passwords_are_found_inside_secrets_in_short_flags_and_in_rules() {
    let command = "sh -c 'mysql -h db -pmade-up-1; redis-cli -p 6379 -a made-up-2 ping'";
    let mut app = with_file("/users.acl", "user app on >made-up-3 ~* +@all", service("app", "own", command));
    app = with_file("/init.js", r#"db.createUser({user: "shop", pwd: "made-up-4"})"#, app);
    app.health_check = ["mysqladmin", "ping", "-pmade-up-5"].map(str::to_owned).to_vec();
    app.secrets.push(r#"{"db": {"host": "elsewhere", "password": "made-up-6"}}"#.to_owned());
    app.secrets.push("db:5432:*:shop:made-up-7\n".to_owned());
    let secrets = Collector::of(&[app]).secrets;
    for number in 1..=7 {
        assert!(secrets.distinct.contains(&format!("made-up-{number}")), "{number}");
    }
    assert!(!secrets.distinct.contains("elsewhere"));
    assert!(secrets.ordinary.is_empty());
}
