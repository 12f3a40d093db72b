//! Recognizes the answers to a client whose session has ended. The service is accused only after a new login.

use super::reply::{Reply, UNAUTHORIZED};
use super::session::{Session, locked};
use super::{Request, Way};
use crate::file::template::{Scope, Templates};

const FORBIDDEN: u16 = 403;
/// The last segments of the paths of common login pages.
const LOGIN_PAGES: [&str; 5] = ["login", "log-in", "signin", "sign-in", "sign_in"];

impl Session {
    /// Returns whether the request has a session that can end.
    pub(super) fn has_login_for(&self, request: &Request) -> bool {
        !request.is_anonymous && !self.login.is_empty()
    }

    /// Returns whether a new login may change this answer.
    pub(super) fn has_ended(
        &self,
        request: &Request,
        reply: &Reply,
        templates: &Templates,
        scope: &Scope,
    ) -> bool {
        match reply.status {
            _ if self.asks_for_login(request, reply, templates, scope) => true,
            status if request.listed(status).is_some() => false,
            UNAUTHORIZED => true,
            FORBIDDEN => !locked(&self.forbidden).contains(&request.route()),
            _ => false,
        }
    }

    /// Returns whether the answer is none to the request, whatever its status.
    pub(super) fn asks_for_login(
        &self,
        request: &Request,
        reply: &Reply,
        templates: &Templates,
        scope: &Scope,
    ) -> bool {
        // The condition may need a field that only such an answer has.
        let is_logged_out = || reply.holds(&self.logged_out, templates, scope) == Ok(Some(true));
        self.has_login_for(request) && (self.leads_to_login(request, reply) || is_logged_out())
    }

    /// Notes the answer to a request that was repeated after a new login.
    pub(super) fn note_repetition(&self, request: &Request, reply: &Reply) {
        if reply.status == FORBIDDEN {
            locked(&self.forbidden).insert(request.route());
        }
    }

    /// Returns whether the answer redirects to a login page. That of a logout does so on purpose.
    pub(super) fn leads_to_login(&self, request: &Request, reply: &Reply) -> bool {
        let link = reply.headers("location").next().filter(|_| (300..400).contains(&reply.status));
        let Some(link) = link.filter(|_| self.has_login_for(request)) else { return false };
        let is_of_login =
            |step: &Request| matches!(&step.way, Way::Http(http) if page(&http.path.text) == page(link));
        let is_login = LOGIN_PAGES.contains(&page(link).as_str()) || self.login.iter().any(is_of_login);
        let route = request.route().to_ascii_lowercase().replace(['-', '_'], "");
        is_login && !page(link).is_empty() && !route.contains("logout") && !route.contains("signout")
    }
}

/// Returns the last segment of a link's path, without an extension.
fn page(link: &str) -> String {
    let path = link.split(['?', '#']).next().unwrap_or_default().trim_end_matches('/');
    let segment = path.rsplit('/').next().unwrap_or_default();
    segment.split('.').next().unwrap_or_default().to_ascii_lowercase()
}
