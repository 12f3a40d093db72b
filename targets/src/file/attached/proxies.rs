//! Finds the proxies that surely pass on the protocol of a server, so that a run through them can be suggested.

use super::products::is_proxy;
use crate::adapter::attachment::ServiceOutline;
use crate::clients::product::Product;

/// Returns the value of `--service` that leads through `proxy` to a server that its settings name.
///
/// A web proxy often has the server's address too, in the variables that it shares with the application. Only its files
/// count.
pub(super) fn entrance(product: &Product, proxy: &ServiceOutline, server: &ServiceOutline) -> Option<String> {
    if !is_proxy(proxy) || proxy.nodes.is_empty() || proxy.image.contains("exporter") {
        return None;
    }
    let has_image = |part: &str| proxy.image.contains(part) || proxy.base_image.contains(part);
    if let Some(pooled) = Product::all().find(|it| it.proxies.poolers.iter().any(|image| has_image(image))) {
        return (pooled.protocol == product.protocol).then(|| proxy.name.clone());
    }
    let names = [&server.name].into_iter().chain(&server.aliases);
    let addresses = Vec::from_iter(names.map(|name| format!("{name}:{}", product.port)));
    let port = proxy.files.values().find_map(|text| port_to(text, &addresses, product.port))?;
    Some(format!("{}:{port}", proxy.name))
}

/// Returns the port that a configuration of HAProxy or nginx connects to one of the `addresses`, if that is evident.
fn port_to(configuration: &str, addresses: &[String], usual: u16) -> Option<u16> {
    let lines = configuration.lines().filter_map(|line| line.split('#').next());
    let words = Vec::from_iter(lines.flat_map(str::split_whitespace).map(|word| word.trim_end_matches(';')));
    let at = words.iter().position(|word| addresses.iter().any(|address| address == word))?;
    // These sections have no port of their own.
    let section = words[..at].rsplit(|word| ["backend", "upstream"].contains(word)).next()?;
    if let Some(port) = listening_ports(section).pop() {
        return Some(port);
    }
    match listening_ports(&words).as_slice() {
        [only] => Some(*only),
        several => several.contains(&usual).then_some(usual),
    }
}

fn listening_ports(words: &[&str]) -> Vec<u16> {
    let bindings = words.windows(2).filter(|pair| ["bind", "listen"].contains(&pair[0]));
    bindings.filter_map(|pair| pair[1].rsplit(':').next()?.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_that_of_the_servers_section_or_else_the_only_likely_one() {
        for (configuration, expected) in [
            (
                "listen a\n bind *:5000\n server x pg:5432\nlisten b\n bind :6380\n server y db:6379",
                Some(6380),
            ),
            ("stream { server { listen 7000; proxy_pass db:6379; } }", Some(7000)),
            ("upstream all { server db:6379; } server { listen 7000; proxy_pass all; }", Some(7000)),
            ("frontend a\n bind :6379\nfrontend stats\n bind :80\nbackend b\n server y db:6379", Some(6379)),
            ("frontend a\n bind :7000\nfrontend stats\n bind :80\nbackend b\n server y db:6379", None),
            ("listen a\n bind :80\n # server y db:6379", None),
        ] {
            assert_eq!(port_to(configuration, &["db:6379".to_owned()], 6379), expected, "{configuration}");
        }
    }
}
