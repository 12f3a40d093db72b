//! The descriptor of a product, such as PostgreSQL. Each product has its own in `NAME/product.rs`.
//!
//! | Module | Contents |
//! |---|---|
//! | `settings`, `words` | the variables, commands and files of a container |
//! | `login` | the ways in which those name a login |
//! | `url` | the URL for the user's own tests |
//! | `shape` | how clients adapt to the servers of a deployment |
//! | `usual_client` | the command-line client in an image |
//! | `data` | the signs of a product's data |
//!
//! # Adding a database
//!
//! 1. Write the folder `targets/src/clients/NAME/`; `rabbitmq/` is a small example. `mod.rs` has the client and its
//!    [`Driver`], `definite.rs` classifies its errors, and `product.rs` has its [`Product`].
//! 2. Declare the module in `targets/src/clients/mod.rs`, and add it to `PRODUCTS` there.
//! 3. Write `targets/built-in/NAME.toml`, with its `[changed_settings]`.
//!
//! If findings should cite settings of its containers, list those in `workloads/model/src/deployment.rs`. The crate
//! `results` reads that list for stored runs, and cannot import this crate.

pub(crate) mod data;
pub(crate) mod login;
pub(crate) mod settings;
pub(crate) mod shape;
mod url;
pub(crate) mod usual_client;
pub(crate) mod words;

use std::io;

use futures_util::future::BoxFuture;

use super::PRODUCTS;
use super::driver::Driver;
use crate::io::transport::Transport;
use crate::types::Access;
use data::DataSign;
use login::Options;
use settings::ContainerSettings;
use shape::{ClientChanges, FoundServers, Shape};
use usual_client::UsualClient;

type Words = &'static [&'static str];
type Pairs = &'static [(&'static str, &'static str)];
/// Asks with a login whether a server still recovers. Any other answer, such as a refused login, shows that it is ready.
type LoadingProbe = fn(Box<dyn Transport>, &Options) -> BoxFuture<'_, io::Result<bool>>;

/// The servers of one protocol. [`Product::new`] has the defaults.
pub(crate) struct Product {
    /// The name of the protocol, and of a built-in target that speaks it.
    pub(crate) protocol: &'static str,
    pub(crate) port: u16,
    /// The built-in client.
    pub(crate) driver: &'static Driver,
    /// Returns the options of a workload that suit that client.
    pub(crate) workload_defaults: fn(workload: &str) -> Pairs,
    /// The client in its images, which reports the settings and performs the plain steps of a finding.
    pub(crate) usual_client: Option<&'static UsualClient>,

    // Recognizing its servers.
    /// The last parts of the names of its usual images.
    pub(crate) images: Words,
    /// The file names of its server programs.
    pub(crate) programs: Words,
    /// The file names of the programs that administer it.
    pub(crate) tools: Words,
    /// The settings and variables that choose another port.
    pub(crate) port_settings: Words,
    /// The configuration that its images read by default.
    pub(crate) usual_files: Words,
    /// If a container seems to have several products, it counts as the one with the lowest number.
    pub(crate) precedence: u8,
    /// The signs of its data in a bind mount.
    pub(crate) data: &'static [DataSign],

    // Which servers form a system.
    /// Parts of the words, in lower case, that show a server to be one of several.
    pub(crate) cluster_marks: Words,
    /// The same for a server that stores data. There are none if every server does.
    pub(crate) storage_marks: Words,
    /// The other built-in targets for its protocol. The first match wins.
    pub(crate) variants: &'static [Variant],
    pub(crate) proxies: &'static Proxies,
    pub(crate) has_sentinels: bool,
    /// Whether two servers that accept writes are two systems.
    pub(crate) has_one_primary: bool,
    /// Whether the servers of other products elect their primary in it.
    pub(crate) is_coordinator: bool,

    // Logins and URLs.
    /// Returns the logins that the settings of a server suggest, the likeliest first.
    pub(crate) logins: fn(&ContainerSettings) -> Vec<Options>,
    /// The settings whose value is a secret, wherever they appear.
    pub(crate) secret_settings: Words,
    pub(crate) password_flag: Option<PasswordFlag>,
    /// It is `None` if the client has no TLS.
    pub(crate) tls: Option<TlsSettings>,
    /// How its URLs begin in the settings of an application.
    pub(crate) url_schemes: Words,
    /// Returns what such a URL has besides a user and a password. The path is decoded.
    pub(crate) url_options: fn(path: &str, url: &str) -> Options,
    /// Returns the URL for one of the user's own tests. The default is that of `--endpoint`, or else HTTP.
    pub(crate) url: Option<fn(&Access, address: &str) -> String>,

    // Adapting the client to containers.
    /// The fields of `[client]` whose values in a built-in file suit only the servers that the file starts.
    pub(crate) own_fields: Words,
    /// The fields that become options, with their summaries. A user, password, token or database always does.
    pub(crate) found_fields: Pairs,
    /// The fields that every client of containers has, also that of a user's file, with their values.
    pub(crate) container_fields: Pairs,
    pub(crate) client_changes: fn(&Shape) -> ClientChanges,
    /// Returns the options that suit the running servers.
    pub(crate) found_options: fn(&FoundServers) -> Options,
    /// It is `None` if a server with an open port is ready.
    pub(crate) is_loading: Option<LoadingProbe>,
}

/// A built-in target for servers that speak the protocol of a product, but promise something else.
pub(crate) struct Variant {
    pub(crate) target: &'static str,
    /// Parts of its images.
    pub(crate) images: Words,
    /// Parts of the words of its settings, in lower case.
    pub(crate) marks: Words,
}

/// The proxies and poolers for one protocol.
pub(crate) struct Proxies {
    /// Parts of the names of their services and images.
    pub(crate) names: Words,
    /// The programs with which the image of a product becomes a proxy.
    pub(crate) programs: Words,
    /// Parts of the images through which a run is suggested, whatever their configuration says.
    pub(crate) poolers: Words,
    pub(crate) ports: &'static [u16],
    /// Whether clients must use the proxies that have the product's own image.
    pub(crate) has_routers: bool,
    /// The variable and the value with which an image starts such a router.
    pub(crate) router_variable: Option<(&'static str, &'static str)>,
}

impl Proxies {
    pub(super) const NONE: Self = Proxies {
        names: &[],
        programs: &[],
        poolers: &[],
        ports: &[],
        has_routers: false,
        router_variable: None,
    };
}

/// The short flag with which the tools of a product take a password.
pub(crate) struct PasswordFlag {
    pub(crate) tools: Words,
    pub(crate) flag: &'static str,
    /// Whether the password follows without a space.
    pub(crate) is_joined: bool,
}

/// The settings and variables that name the files of a server.
pub(crate) struct TlsSettings {
    pub(crate) certificate: Words,
    pub(crate) key: Words,
    pub(crate) authority: Words,
}

impl Product {
    /// Describes a product of which only the client and the usual port are known.
    pub(super) const fn new(driver: &'static Driver, port: u16) -> Self {
        Product {
            protocol: driver.name,
            port,
            driver,
            workload_defaults: |_| &[],
            usual_client: None,
            images: &[],
            programs: &[],
            tools: &[],
            port_settings: &[],
            usual_files: &[],
            precedence: u8::MAX,
            data: &[],
            cluster_marks: &[],
            storage_marks: &[],
            variants: &[],
            proxies: &Proxies::NONE,
            has_sentinels: false,
            has_one_primary: false,
            is_coordinator: false,
            logins: |_| Vec::new(),
            secret_settings: &[],
            password_flag: None,
            tls: None,
            url_schemes: std::slice::from_ref(&driver.name),
            url_options: |_, _| Options::new(),
            url: None,
            own_fields: &[],
            found_fields: &[],
            container_fields: &[],
            client_changes: |_| ClientChanges::default(),
            found_options: |_| Options::new(),
            is_loading: None,
        }
    }

    pub(crate) fn all() -> impl Iterator<Item = &'static Product> {
        PRODUCTS.iter().copied()
    }

    pub(crate) fn of(protocol: &str) -> Option<&'static Product> {
        Self::all().find(|product| product.protocol == protocol)
    }

    /// Returns whether a text is part of the name of its protocol, or of the scheme of its URLs.
    pub(crate) fn has_name_with(&self, part: &str) -> bool {
        self.protocol.contains(part) || self.url_schemes.iter().any(|scheme| scheme.contains(part))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_product_names_only_existing_targets_and_fields() {
        for product in Product::all() {
            for target in product.variants.iter().map(|variant| variant.target).chain([product.protocol]) {
                assert!(crate::built_in::built_in_target(target).is_some(), "{target}");
            }
            for field in product.found_fields.iter().map(|(field, _)| field).chain(product.own_fields) {
                assert!(product.driver.fields.contains(field), "{}: {field}", product.protocol);
            }
        }
    }
}
