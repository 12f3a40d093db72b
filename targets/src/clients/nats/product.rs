//! The descriptor of NATS.

use super::DRIVER;
use crate::clients::product::data::DataSign;
use crate::clients::product::login::{
    Options, Variables, in_pairs, in_variables, options, tokens, variables,
};
use crate::clients::product::settings::ContainerSettings;
use crate::clients::product::{Product, TlsSettings};

pub(in crate::clients) static PRODUCT: Product = Product {
    images: &["nats"],
    programs: &["nats-server"],
    port_settings: &["port", "p", "NATS_CLIENT_PORT_NUMBER"],
    cluster_marks: &["routes", "cluster"],
    precedence: 2,
    data: &[DataSign::Directory { name: "jetstream", entry: "$G" }],
    storage_marks: &["jetstream", "-js"],
    logins,
    tls: Some(TlsSettings {
        certificate: &["tlscert", "cert_file"],
        key: &["tlskey", "key_file"],
        authority: &["tlscacert", "ca_file"],
    }),
    url: Some(|access, address| access.login_url("nats", address, None)),
    found_options: |servers| options(&[("replicas", &servers.count.clamp(1, USUAL_REPLICAS).to_string())]),
    found_fields: &[("replicas", "number of replicas of the clients' data; by default, up to 3")],
    ..Product::new(&DRIVER, 4222)
};

const USERS: &[Variables] = &[variables(&["NATS_USERNAME", "NATS_USER"], "nats", &["NATS_PASSWORD"])];
/// In a larger deployment, often only some servers store data.
const USUAL_REPLICAS: usize = 3;

fn logins(settings: &ContainerSettings) -> Vec<Options> {
    let mut all = in_pairs(settings, &["user", "username"], &["pass", "password"]);
    all.extend(in_variables(USERS, settings));
    all.extend(tokens(settings, &["auth", "token", "NATS_TOKEN"]));
    all
}
