//! The descriptor of RabbitMQ.

use super::DRIVER;
use crate::clients::product::data::DataSign;
use crate::clients::product::login::{
    Options, Variables, in_pairs, in_variables, login, options, variables, with,
};
use crate::clients::product::settings::ContainerSettings;
use crate::clients::product::{Product, TlsSettings};

pub(in crate::clients) static PRODUCT: Product = Product {
    images: &["rabbitmq"],
    tools: &["rabbitmqadmin"],
    port_settings: &[
        "listeners.tcp.default",
        "RABBITMQ_NODE_PORT",
        "RABBITMQ_NODE_PORT_NUMBER",
        "listeners.ssl.default",
    ],
    usual_files: &["/etc/rabbitmq/rabbitmq.conf"],
    cluster_marks: &["cluster", "erl_cookie", "erlang_cookie"],
    precedence: 7,
    data: &[DataSign::Directory { name: "mnesia", entry: "" }],
    logins,
    secret_settings: &["default_pass"],
    tls: Some(TlsSettings {
        certificate: &["ssl_options.certfile"],
        key: &["ssl_options.keyfile"],
        authority: &["ssl_options.cacertfile"],
    }),
    url_schemes: &["amqp"],
    url_options: |path, _| options(&[("vhost", path)]),
    url: Some(|access, address| access.login_url("amqp", address, None)),
    found_fields: &[("vhost", "virtual host")],
    ..Product::new(&DRIVER, 5672)
};

const USERS: &[Variables] = &[
    variables(&["RABBITMQ_DEFAULT_USER"], "guest", &["RABBITMQ_DEFAULT_PASS"]),
    variables(&["RABBITMQ_USERNAME"], "user", &["RABBITMQ_PASSWORD"]),
];

fn logins(settings: &ContainerSettings) -> Vec<Options> {
    let mut all = in_variables(USERS, settings);
    all.extend(in_pairs(settings, &["default_user", "name"], &["default_pass", "password"]));
    // Bitnami's default.
    all.extend(settings.variable(&["BITNAMI_APP_NAME"]).map(|_| login("user", "bitnami")));
    all.push(Options::new());
    let hosts = settings.values(&["RABBITMQ_DEFAULT_VHOST", "RABBITMQ_VHOST", "default_vhost"]);
    all.into_iter().map(|login| with(login, "vhost", hosts.first().map_or("", String::as_str))).collect()
}
