//! The descriptor of Consul.

use super::DRIVER;
use crate::clients::product::data::DataSign;
use crate::clients::product::login::tokens;
use crate::clients::product::{Product, TlsSettings};

pub(in crate::clients) static PRODUCT: Product = Product {
    images: &["consul"],
    programs: &["consul"],
    port_settings: &["http-port", "http", "https-port", "https", "CONSUL_HTTP_PORT_NUMBER"],
    cluster_marks: &["join", "bootstrap-expect", "bootstrap_expect"],
    precedence: 8,
    data: &[DataSign::Marker("raft/raft.db")],
    is_coordinator: true,
    logins: |settings| tokens(settings, TOKEN),
    secret_settings: &["initial_management"],
    tls: Some(TlsSettings { certificate: &["cert_file"], key: &["key_file"], authority: &["ca_file"] }),
    own_fields: &["session_seconds"],
    ..Product::new(&DRIVER, 8500)
};

const TOKEN: &[&str] = &["initial_management", "master", "acl_master_token", "CONSUL_HTTP_TOKEN"];
