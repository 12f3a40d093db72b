//! The URL that one of the user's own tests gets for a server.

use super::Product;
use crate::types::Access;
use crate::types::masking::url_encode;

impl Access {
    /// Returns a URL in the form that the usual libraries of the protocol take. An unknown protocol is taken for HTTP.
    pub(crate) fn usual_url(&self, address: &str) -> String {
        match self.protocol.and_then(|protocol| Product::of(protocol)?.url) {
            Some(url) => url(self, address),
            None => self.url(address).unwrap_or_else(|| format!("http://{address}")),
        }
    }

    /// Returns `scheme://user:password@address/database`, without the parts that are unknown.
    pub(in crate::clients) fn login_url(
        &self,
        scheme: &str,
        address: &str,
        usual_database: Option<&str>,
    ) -> String {
        let part = |before: &str, value: Option<&str>| {
            value.filter(|value| !value.is_empty()).map(|value| format!("{before}{}", url_encode(value)))
        };
        let password = part(":", self.password.as_deref()).unwrap_or_default();
        let login = part("", self.user.as_deref()).map(|user| format!("{user}{password}@"));
        let path = part("/", self.database_name.as_deref().or(usual_database));
        format!("{scheme}://{}{address}{}", login.unwrap_or_default(), path.unwrap_or_default())
    }
}
