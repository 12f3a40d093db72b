//! Turns the links in an answer into paths. A client connects only to its node, so no link can lead elsewhere.

use url::{Position, Url};

use crate::clients::web::{HttpRequest, authority};

fn path_of(url: &Url) -> Option<String> {
    matches!(url.scheme(), "http" | "https")
        .then(|| url[Position::BeforePath..Position::AfterQuery].to_owned())
}

/// Returns the path and the query of a URL or of an absolute path.
pub(super) fn without_host(link: &str) -> Option<String> {
    let is_link = link.starts_with('/') || link.contains("://");
    path_of(&Url::parse("http://localhost").ok()?.join(link).ok().filter(|_| is_link)?)
}

/// Returns where a link in the answer to `asked` leads, unless that is another service.
///
/// A service often knows itself under its public name. Such a link is its own if only the query changes.
pub(super) fn follow(link: &str, asked: &HttpRequest, address: &str) -> Option<String> {
    let named = asked.headers.iter().rfind(|(name, _)| name.eq_ignore_ascii_case("host"));
    let host = named.map_or(authority(address), |(_, host)| host);
    let own = Url::parse(&format!("http://{host}")).ok()?.join(&asked.path).ok()?;
    let url = own.join(link).ok()?;
    let is_other_page = url.path() == own.path() && url.query() != own.query();
    path_of(&url).filter(|_| url.origin() == own.origin() || is_other_page)
}

/// Returns the target with the relation `next` in a `Link` header (RFC 8288).
pub(super) fn next_in(header: &str) -> Option<&str> {
    let is_next = |parameter: &str| {
        let Some((name, relations)) = parameter.split_once('=') else { return false };
        let mut relations = relations.split(|c: char| c.is_whitespace() || "\"',".contains(c));
        name.trim().eq_ignore_ascii_case("rel") && relations.any(|it| it.eq_ignore_ascii_case("next"))
    };
    let mut links = header.split('<').filter_map(|link| link.split_once('>'));
    links.find(|(_, parameters)| parameters.split(';').any(is_next)).map(|(target, _)| target)
}
