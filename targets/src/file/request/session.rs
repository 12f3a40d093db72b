//! What all requests of a run share: the fields `base`, `headers`, `login`, `logged_out` and `once` of `[client]`.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, PoisonError};

use workloads::internal::{Field, Parsed, Text};

use super::read::named_texts;
use super::render::{COOKIES, Kept};
use super::reply::{ANSWER_NAMES, Reply};
use super::{Purpose, Request, Way, cookies};
use crate::file::template::{Scope, Templates};

pub(in crate::file) const FIELDS: [&str; 5] = ["base", "headers", "login", "logged_out", "once"];
/// A shorter value would also match ordinary text.
const MIN_TOKEN_BYTES: usize = 12;
/// Each is searched for in every answer and log. Older ones have expired, or belong to finished trials.
const MAX_TOKENS: usize = 200;
pub(in crate::file) const STARS: &str = "***";

#[derive(Debug, Default)]
pub(in crate::file) struct Session {
    /// What every path begins with.
    pub(in crate::file) base: Option<Text>,
    pub(in crate::file) headers: Vec<(String, Text)>,
    pub(in crate::file) login: Vec<Request>,
    /// Says whether an answer means that the session has ended.
    pub(super) logged_out: Option<Text>,
    /// The routes that have answered 403 right after a login, so that this is their own refusal.
    pub(super) forbidden: Mutex<BTreeSet<String>>,
    pub(in crate::file) once: Vec<Request>,
    /// Whether a body that was needed has ended only with its connection.
    pub(in crate::file) has_unmarked_body: AtomicBool,
    /// The number of steps of `once` that have succeeded. It is locked while one runs.
    pub(super) steps_done: tokio::sync::Mutex<usize>,
    /// The number of logins so far. It is locked during one, since a new token may end the previous one.
    pub(super) logins: tokio::sync::Mutex<u64>,
    kept: Mutex<Kept>,
    /// Those of logins, and those of trials.
    tokens: [Mutex<VecDeque<String>>; 2],
}

pub(in crate::file) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns whether a field or a kept value with this name is a secret. A `key` is more often an id.
pub(in crate::file) fn names_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace(['_', '-'], "");
    ["token", "password", "secret", "apikey", "privatekey", "jwt", "cookie"]
        .iter()
        .any(|it| name.ends_with(it))
}

impl Session {
    /// Returns whether a repeated login gives the clients all they need. What `once` has set may belong to the first.
    pub(in crate::file) fn is_replaceable(&self) -> bool {
        self.once.is_empty() && self.login.iter().all(|step| matches!(step.way, Way::Http(_)))
    }

    pub(in crate::file) fn read(client: &Field) -> Parsed<Self> {
        let mut login = Request::list(client, "login", Purpose::Setup)?;
        login.iter_mut().for_each(|step| step.is_anonymous = true);
        let logged_out = client.text_of("logged_out")?;
        if let Some(condition) = logged_out.as_ref().filter(|_| login.is_empty()) {
            return Err(condition.location.error("`logged_out` needs a `login` to repeat"));
        }
        Ok(Session {
            base: client.text_of("base")?,
            headers: named_texts(client, "headers")?,
            login,
            logged_out,
            once: Request::list(client, "once", Purpose::Setup)?,
            ..Session::default()
        })
    }

    /// Returns the steps of `once` that precede the login, and the others.
    pub(in crate::file) fn around_login(&self) -> (&[Request], &[Request]) {
        self.once.split_at(self.once.iter().take_while(|step| step.is_anonymous).count())
    }

    /// Checks its templates, and returns the names that it keeps.
    pub(in crate::file) fn check(&self, templates: &Templates, scope: &Scope) -> Parsed<Vec<String>> {
        self.base(templates, scope)?;
        let scope = &scope.with([("fresh", "fresh".into())]);
        let (before, after) = self.around_login();
        let mut later = Vec::new();
        before.iter().chain(&self.login).try_for_each(|step| step.check(templates, scope, &mut later))?;
        let names = Vec::from_iter(later.iter().map(String::as_str).chain([COOKIES]));
        self.headers.iter().try_for_each(|(_, text)| templates.check_names(text, scope, &names))?;
        self.logged_out.iter().try_for_each(|it| templates.check_expression(it, scope, &ANSWER_NAMES))?;
        after.iter().try_for_each(|step| step.check(templates, scope, &mut later))?;
        Ok(later)
    }

    pub(in crate::file) fn base(&self, templates: &Templates, scope: &Scope) -> Parsed<String> {
        let Some(text) = &self.base else { return Ok(String::new()) };
        match templates.render(text, scope)? {
            base if base.is_empty() || base.starts_with('/') => Ok(base.trim_end_matches('/').to_owned()),
            _ => Err(text
                .location
                .error("`base` is a path, such as \"/api/v1\"; the host comes from the node")),
        }
    }

    /// Returns the shared values and cookies, with those of a trial in their place.
    pub(super) fn with(&self, own: &Kept, request: &Request) -> Kept {
        let mut all = locked(&self.kept).clone();
        if request.is_anonymous {
            all.cookies.0.clear();
        }
        all.values.extend(own.values.clone());
        all.cookies.0.extend(own.cookies.0.clone());
        all
    }

    /// Gives every later request these values and cookies.
    pub(super) fn share(&self, kept: Kept) {
        let mut shared = locked(&self.kept);
        shared.values.extend(kept.values);
        shared.cookies.0.extend(kept.cookies.0);
    }

    /// Stores the cookies of an answer. One that renews a cookie of the login is for all.
    pub(super) fn take_cookies(&self, reply: &Reply, own: &mut Kept, request: &Request) {
        for (name, value) in reply.headers("set-cookie").filter_map(cookies::parse) {
            let shared = &mut locked(&self.kept).cookies;
            let is_shared =
                !request.is_anonymous && shared.0.contains_key(name) && !own.cookies.0.contains_key(name);
            let jar = if is_shared { shared } else { &mut own.cookies };
            jar.set(name, value);
            if let Some(value) = value.filter(|_| is_shared) {
                self.add_login_token(value);
            }
        }
    }

    pub(super) fn add_login_token(&self, token: &str) {
        add_token(&mut locked(&self.tokens[0]), token);
    }

    pub(super) fn add_trial_token(&self, token: &str) {
        add_token(&mut locked(&self.tokens[1]), token);
    }

    pub(in crate::file) fn tokens(&self) -> Vec<String> {
        self.tokens.iter().flat_map(|tokens| locked(tokens).clone()).collect()
    }

    pub(in crate::file) fn mask(&self, mut text: String) -> String {
        for tokens in &self.tokens {
            for token in locked(tokens).iter() {
                if text.len() >= token.len() && text.contains(token) {
                    text = text.replace(token, STARS);
                }
            }
        }
        text
    }
}

fn add_token(tokens: &mut VecDeque<String>, token: &str) {
    let is_number = token.bytes().all(|byte| byte.is_ascii_digit());
    if token.len() >= MIN_TOKEN_BYTES && !is_number && !tokens.iter().any(|known| known == token) {
        tokens.push_front(token.to_owned());
        tokens.truncate(MAX_TOKENS);
    }
}
