//! Finds the logins that the settings of a server suggest, for the official images and those of Bitnami.

use percent_encoding::percent_decode_str;

use crate::clients::product::Product;
use crate::clients::product::login::{Options, login, value_of};
use crate::clients::product::settings::ContainerSettings;
use crate::types::TargetOptions;

/// A server that has other users must not see many failed attempts.
const MAX_LOGINS: usize = 8;

/// Returns the logins to try, the likeliest first. `servers` have them in their own settings, and the `others` may have
/// them in URLs. What the user has `given` replaces what is found.
pub(super) fn candidates(
    product: &Product,
    servers: &[&ContainerSettings],
    others: &[ContainerSettings],
    given: &TargetOptions,
) -> Vec<Options> {
    let mut all = Vec::from_iter(servers.iter().flat_map(|settings| (product.logins)(settings)));
    all.extend(servers.iter().copied().chain(others).flat_map(|settings| in_urls(product, settings)));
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

fn in_urls(product: &Product, settings: &ContainerSettings) -> Vec<Options> {
    let schemes = product.url_schemes;
    let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let read = |text: &str| {
        // The URL of a replica set has several hosts.
        let url = url::Url::parse(text.split(',').next()?).ok()?;
        schemes.iter().find(|scheme| url.scheme().starts_with(*scheme))?;
        let login = login(&decoded(url.username()), &decoded(url.password()?));
        let path = text.split_once("://")?.1.split('?').next()?.split_once('/');
        let name = decoded(path.map_or("", |(_, name)| name));
        Some([login, (product.url_options)(&name, text)].concat())
    };
    settings.environment.values().filter_map(|value| read(value)).collect()
}
