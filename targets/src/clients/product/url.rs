//! The URL that one of the user's own tests gets for a server.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::Product;
use crate::types::Access;
use crate::types::masking::url_encode;

/// Some libraries do not decode the path, so a name such as `shop_test` must stay as it is.
const ENCODED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');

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
        let database = self.database_name.as_ref().and_then(|names| names.of_data.as_deref());
        let database = database.or(usual_database).filter(|name| !name.is_empty());
        let path = database.map(|name| format!("/{}", utf8_percent_encode(name, ENCODED_IN_PATH)));
        format!("{scheme}://{}{address}{}", login.unwrap_or_default(), path.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::DatabaseNames;

    #[test]
    fn each_url_has_the_form_that_the_usual_driver_takes() {
        let set = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        for (protocol, user, of_data, of_user, expected) in [
            ("postgres", "u", "", "", "postgresql://u:p%2F@h:1/u"),
            ("mysql", "u", "", "", "mysql://u:p%2F@h:1"),
            ("mysql", "u", "shop_test", "", "mysql://u:p%2F@h:1/shop_test"),
            ("mongodb", "", "", "", "mongodb://h:1/?directConnection=true"),
            ("mongodb", "", "d", "", "mongodb://h:1/d?directConnection=true"),
            ("mongodb", "u", "d", "", "mongodb://u:p%2F@h:1/d?directConnection=true&authSource=admin"),
            ("mongodb", "u", "", "a", "mongodb://u:p%2F@h:1/?directConnection=true&authSource=a"),
            ("rabbitmq", "u", "/", "", "amqp://u:p%2F@h:1/%2F"),
            ("nats", "", "", "", "nats://h:1"),
            ("consul", "", "", "", "http://h:1"),
        ] {
            let access = Access {
                protocol: Some(protocol),
                user: set(user),
                password: set("p/"),
                database_name: Some(DatabaseNames { of_data: set(of_data), of_user: set(of_user) }),
                ..Access::default()
            };
            assert_eq!(access.usual_url("h:1"), expected);
        }
    }
}
