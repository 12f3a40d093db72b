//! Sends requests to one node.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime};

use serde_json::Value as Json;
use workloads::internal::{FileError, Outcome, Text};
use workloads::{Client, Op};

use super::render::{Kept, Renderer, plain};
use super::reply::{Meaning, REFUSED_CALL, Reply, UNAUTHORIZED, is_true};
use super::session::{Session, names_secret};
use super::{Purpose, Request, Way, links, pages};
use crate::adapter::own_requests::LoginError;
use crate::clients::error::ClientError;
use crate::clients::web::{BodyEnd, HttpRequest, MAX_BODY, WebConnection};
use crate::file::command;
use crate::file::template::{Scope, Templates};

pub(in crate::file) const CHANGING_PAGES: &str = "the list has pages, and changed while they were read";
const SERVER_ERROR: u16 = 500;
const MAX_REDIRECTS: usize = 5;
const MAX_PAGES: usize = 10_000;
/// The timeout of the operation usually ends a command first.
const COMMAND_LIMIT: Duration = Duration::from_secs(600);

/// Why a request has no answer that counts.
#[derive(Debug, thiserror::Error)]
pub(in crate::file) enum SendError {
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The target file does not fit the service, so another attempt would not help.
    #[error("{0}")]
    Mistake(String),
}

impl From<FileError> for SendError {
    fn from(error: FileError) -> Self {
        SendError::Mistake(error.to_string())
    }
}

type Sent<T> = Result<T, SendError>;

pub(in crate::file) struct Answered {
    pub(in crate::file) meaning: Meaning,
    /// It has all pages.
    pub(in crate::file) reply: Reply,
    /// The variables that the request had.
    pub(in crate::file) scope: Scope,
    /// Whether it is the refusal of a request in `before`.
    pub(in crate::file) is_early: bool,
}

/// What a request needs besides its own variables.
#[derive(Clone)]
pub(in crate::file) struct Surroundings {
    pub(in crate::file) session: Arc<Session>,
    pub(in crate::file) templates: Arc<Templates>,
    pub(in crate::file) scope: Scope,
    /// The working directory of commands.
    pub(in crate::file) dir: PathBuf,
}

pub(in crate::file) struct Sender {
    pub(in crate::file) around: Surroundings,
    pub(in crate::file) web: Option<WebConnection>,
    pub(in crate::file) program: Option<Box<dyn Client>>,
    /// Returns whether nothing has been written since the read began. Pages are no snapshot otherwise.
    pub(in crate::file) is_quiet: Box<dyn Fn() -> bool + Send + Sync>,
    /// Whether the last HTTP request got no connection, or lost it.
    pub(in crate::file) has_lost_server: bool,
    /// The last answer whose meaning the conditions of its request could not tell.
    pub(in crate::file) unfit: Option<Reply>,
    address: String,
}

/// Returns a value of `fresh` for the steps of `once` and `login`.
fn fresh() -> String {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    format!("sg{:011x}x", now.as_micros() & 0xfff_ffff_ffff)
}

impl Sender {
    pub(in crate::file) fn new(around: Surroundings, address: &str) -> Self {
        Sender {
            around,
            web: None,
            program: None,
            is_quiet: Box::new(|| true),
            has_lost_server: false,
            unfit: None,
            address: address.to_owned(),
        }
    }

    /// Returns a sender that takes over its connection.
    pub(in crate::file) fn detach(&mut self) -> Self {
        Sender { web: self.web.take(), ..Sender::new(self.around.clone(), &self.address) }
    }

    /// Performs the steps of `once` that have not succeeded yet, and the first login.
    pub(in crate::file) async fn begin(&mut self) -> Sent<()> {
        let session = Arc::clone(&self.around.session);
        let mut done = session.steps_done.lock().await;
        while let Some(step) = session.once.get(*done) {
            let mut kept = Kept::default();
            let scope = self.around.scope.with([("fresh", fresh().into())]);
            require(step, self.send_with_login(step, &scope, &mut kept).await)?;
            session.share(kept);
            *done += 1;
        }
        self.log_in(0).await.map(drop)
    }

    /// Sends a request, and adds what it keeps to `kept`.
    pub(in crate::file) async fn send(
        &mut self,
        request: &Request,
        scope: &Scope,
        kept: &mut Kept,
    ) -> Sent<Answered> {
        self.begin().await?;
        for earlier in &request.before {
            match self.send_with_login(earlier, scope, kept).await {
                Ok(refusal) if refusal.meaning == Meaning::Refused => {
                    return Ok(Answered { is_early: true, ..refusal });
                }
                other => require(earlier, other)?,
            }
        }
        self.send_with_login(request, scope, kept).await
    }

    /// Logs in, unless there is a later login than the one with the number `stale`. Returns the number of the latest.
    async fn log_in(&mut self, stale: u64) -> Sent<u64> {
        let session = Arc::clone(&self.around.session);
        let mut logins = session.logins.lock().await;
        if *logins == stale {
            let mut kept = Kept::default();
            let scope = self.around.scope.with([("fresh", fresh().into())]);
            for step in &session.login {
                require(step, self.send_alone(step, &scope, &mut kept).await)?;
                note_tokens(&session, &kept);
            }
            session.share(kept);
            *logins += 1;
        }
        Ok(*logins)
    }

    /// Repeats the login, although the session has not ended.
    pub(in crate::file) async fn login_error(&mut self) -> Option<LoginError> {
        let session = Arc::clone(&self.around.session);
        let mut kept = Kept::default();
        let scope = self.around.scope.with([("fresh", fresh().into())]);
        for step in session.login.iter().take_while(|step| matches!(step.way, Way::Http(_))) {
            let Answered { meaning, reply, .. } = match self.send_alone(step, &scope, &mut kept).await {
                Ok(answered) => answered,
                Err(SendError::Client(error)) => {
                    return Some(LoginError::Failed(session.mask(error.to_string())));
                }
                Err(SendError::Mistake(_)) => return None,
            };
            note_tokens(&session, &kept);
            if meaning != Meaning::Success {
                let error = session.mask(format!("{} gave {}", reply.request, reply.brief()));
                let is_throttled = reply.headers("retry-after").next().is_some();
                return Some(match reply.status {
                    UNAUTHORIZED if !is_throttled => LoginError::Rejected(error),
                    SERVER_ERROR.. if !is_throttled => LoginError::Failed(error),
                    _ => LoginError::Refused(error),
                });
            }
        }
        // This may have ended the old session.
        if session.is_replaceable() {
            let mut logins = session.logins.lock().await;
            session.share(kept);
            *logins += 1;
        }
        None
    }

    async fn send_with_login(&mut self, request: &Request, scope: &Scope, kept: &mut Kept) -> Sent<Answered> {
        let mut stale = 0;
        let has_login = self.around.session.has_login_for(request);
        loop {
            let login = if has_login { self.log_in(stale).await? } else { 0 };
            let answered = self.send_alone(request, scope, kept).await?;
            let Surroundings { session, templates, .. } = &self.around;
            if stale > 0 {
                session.note_repetition(request, &answered.reply);
                return Ok(answered);
            }
            if !has_login || !session.has_ended(request, &answered.reply, templates, &answered.scope) {
                return Ok(answered);
            }
            stale = login;
        }
    }

    async fn send_alone(&mut self, request: &Request, scope: &Scope, kept: &mut Kept) -> Sent<Answered> {
        let Surroundings { session, templates, dir, .. } = self.around.clone();
        let renderer = Renderer::new(&templates, scope, session.with(kept, request));
        let mut reply = match &request.way {
            Way::Http(http) => {
                let shared = if request.is_anonymous { &[][..] } else { &session.headers };
                let ask = renderer.http(http, &session.base(&templates, scope)?, shared)?;
                self.fetch_pages(request, ask, &renderer.scope, kept).await?
            }
            Way::Command { words, env } => {
                let mut variables = Vec::new();
                for (name, text) in env {
                    variables.push((name.clone(), renderer.text(text, None)?));
                }
                let output =
                    command::run_with(&renderer.words(words)?, &variables, &dir, COMMAND_LIMIT).await;
                reply_of_command(output.map_err(SendError::Mistake)?)?
            }
            Way::Call { function, argument } => {
                let argument = argument.as_ref().map(|field| renderer.json(field)).transpose()?;
                self.call(&Op::new(function.as_str(), checkers::value::to_value(&argument))).await?
            }
        };
        if reply.request.is_empty() {
            reply.request = request.route();
        }
        let scope = renderer.scope;
        let is_elsewhere = session.asks_for_login(request, &reply, &templates, &scope);
        let meaning = if is_elsewhere { Meaning::Elsewhere } else { self.meaning(request, &reply, &scope)? };
        for (name, expression) in request.keep.iter().filter(|_| meaning == Meaning::Success) {
            let value = reply.evaluate(expression, &templates, &scope)?;
            if value.is_null() {
                return Err(expression.location.error(format!("`{}` is null", expression.text)).into());
            }
            if names_secret(name) {
                session.add_trial_token(&plain(&value));
            }
            kept.values.insert(name.clone(), value);
        }
        Ok(Answered { meaning, reply, scope, is_early: false })
    }

    /// If the answer cannot be interpreted, the outcome is unknown.
    fn meaning(&mut self, request: &Request, reply: &Reply, scope: &Scope) -> Result<Meaning, ClientError> {
        let meaning = request.meaning(reply, &self.around.templates, scope);
        meaning.map_err(|error| {
            self.unfit = Some(reply.clone());
            let error = ClientError::unanswered(format!("{error}; the response was {}", reply.brief()));
            if (200..300).contains(&reply.status) { error.with_code(model::answer::UNFIT) } else { error }
        })
    }

    async fn call(&mut self, op: &Op) -> Sent<Reply> {
        let missing =
            "`call` needs a client program; set protocol = \"json-lines\" and `command` in [client]";
        let program = self.program.as_mut().ok_or_else(|| SendError::Mistake(missing.to_owned()))?;
        match program.invoke_with_cause(op).await {
            Outcome::Ok(value) => Ok(Reply::new(0, serde_json::json!(value).to_string())),
            Outcome::Fail(error) if error.cause == workloads::internal::ErrorCause::ClientDown => {
                Err(ClientError::unsent(workloads::internal::plain(&error.value)).into())
            }
            Outcome::Fail(error) => Ok(Reply::new(REFUSED_CALL, workloads::internal::plain(&error.value))),
            Outcome::Info(error) => {
                Ok(Reply::new(REFUSED_CALL + 1, workloads::internal::plain(&error.value)))
            }
        }
    }

    /// Returns all pages of a read as one answer, or else the first answer that is no success.
    async fn fetch_pages(
        &mut self,
        request: &Request,
        mut ask: HttpRequest,
        scope: &Scope,
        kept: &mut Kept,
    ) -> Sent<Reply> {
        let mut whole: Option<Reply> = None;
        for number in 1..=MAX_PAGES {
            let page = Reply { pages: number, ..self.fetch(request, &mut ask, kept).await? };
            if !request.purpose.is_read() || self.meaning(request, &page, scope)? != Meaning::Success {
                // The absence of a later page does not say that the list is absent.
                return match number == 1 || page.status == UNAUTHORIZED {
                    true => Ok(page),
                    false => Err(ClientError::unanswered(format!("page {number}: {}", page.brief())).into()),
                };
            }
            let next = self.next_page(request, &ask, &page, scope)?;
            if (next.is_some() || number > 1) && !(self.is_quiet)() {
                return Err(ClientError::contention(CHANGING_PAGES).into());
            }
            let so_far = match whole.take() {
                Some(mut earlier) => {
                    earlier.append(page);
                    earlier
                }
                None => page,
            };
            match next {
                None => return Ok(so_far),
                Some(next) if next == ask || so_far.text.len() > MAX_BODY => break,
                Some(next) => ask = next,
            }
            whole = Some(so_far);
        }
        let problem = format!(
            "the pages repeat, or exceed {MAX_PAGES} pages or {} MiB; correct `next`",
            MAX_BODY >> 20
        );
        Err(request.location.error(problem).into())
    }

    fn next_page(
        &self,
        request: &Request,
        ask: &HttpRequest,
        page: &Reply,
        scope: &Scope,
    ) -> Sent<Option<HttpRequest>> {
        let selected = request.value.as_ref().map_or("", |value| &value.text);
        let next = match &request.next {
            Some(expression) => {
                // The last page often lacks the field.
                let lenient =
                    Text { text: format!("({}) | default(none)", expression.text), ..expression.clone() };
                page.evaluate(&lenient, &self.around.templates, scope)?
            }
            None => page.next_link(selected).map(Json::from).unwrap_or_default(),
        };
        let partial = |how: &str| {
            let remedy = "set `next` and `cursor` to read all pages, or next = \"none\" if it is whole";
            SendError::from(request.location.error(format!("the answer is only one page: {how}; {remedy}")))
        };
        if !is_true(&next) {
            let announcement =
                page.announcement(request.next.as_ref().map_or("", |next| &next.text), selected);
            // The total often comes from a second query, which may count a later write.
            if announcement.is_some() && !(self.is_quiet)() {
                return Err(ClientError::contention(CHANGING_PAGES).into());
            }
            return announcement.map_or(Ok(None), |how| Err(partial(&how)));
        }
        if let Some(cursor) = &request.cursor {
            return Ok(Some(pages::with_cursor(ask, &cursor.text, &next)));
        }
        let link = next.as_str().filter(|link| link.contains(['/', '?']));
        let path = link.and_then(|link| links::follow(link, ask, &self.address));
        let path = path.ok_or_else(|| partial("the next one has no link within the tested service"))?;
        Ok(Some(HttpRequest { path, ..ask.clone() }))
    }

    /// Follows the redirects that leave the request as it is. `ask` then has the last path.
    async fn fetch(&mut self, request: &Request, ask: &mut HttpRequest, kept: &mut Kept) -> Sent<Reply> {
        let mut redirects = 0;
        loop {
            let reply = self.exchange(request, ask).await?;
            self.around.session.take_cookies(&reply, kept, request);
            let is_redirect =
                matches!(reply.status, 307 | 308) || matches!(reply.status, 301..=303) && ask.method == "GET";
            let is_wanted = is_redirect
                && request.listed(reply.status).is_none()
                && redirects < MAX_REDIRECTS
                && !self.around.session.leads_to_login(request, &reply);
            let location = reply.headers("location").next().filter(|_| is_wanted);
            let Some(path) = location.and_then(|link| links::follow(link, ask, &self.address)) else {
                return Ok(reply);
            };
            ask.path = path;
            if reply.headers("set-cookie").next().is_some() {
                // A header of the file comes later, and so still replaces this one.
                ask.headers.retain(|(name, _)| name != "cookie");
                ask.headers.splice(..0, self.around.session.with(kept, request).cookies.header());
            }
            redirects += 1;
        }
    }

    /// Refusing every empty body would hide a server that has lost its data. A read that may be cut is therefore
    /// repeated: a server that has crashed cannot answer it alike.
    async fn exchange(&mut self, request: &Request, ask: &HttpRequest) -> Result<Reply, ClientError> {
        let (first, end) = self.transmit(ask).await?;
        if end == BodyEnd::Marked || !request.needs_body(first.status) {
            return Ok(first);
        }
        self.around.session.has_unmarked_body.store(true, Relaxed);
        let may_be_empty =
            matches!(request.purpose, Purpose::Setup | Purpose::Action) && first.text.is_empty();
        if !first.may_be_cut() || may_be_empty {
            return Ok(first);
        }
        if request.purpose.is_read()
            && let Ok((second, end)) = self.transmit(ask).await
            && (end == BodyEnd::Marked
                || !second.may_be_cut()
                || (second.status, &second.text) == (first.status, &first.text))
        {
            return Ok(second);
        }
        Err(ClientError::unanswered("the connection ended, and the response may be incomplete"))
    }

    async fn transmit(&mut self, ask: &HttpRequest) -> Result<(Reply, BodyEnd), ClientError> {
        self.has_lost_server = true;
        let mut web = match self.web.take().filter(WebConnection::is_open) {
            Some(web) => web,
            None => WebConnection::connect(&self.address, None).await?,
        };
        let (response, head) = web.exchange(ask).await?;
        self.has_lost_server = false;
        self.web = head.is_reusable.then_some(web);
        let request = format!("{} {}", ask.method, ask.path.split('?').next().unwrap_or_default());
        Ok((Reply { request, headers: head.headers, ..Reply::new(response.status, response.body) }, head.end))
    }
}

/// Lets the run mask all that a login has kept.
fn note_tokens(session: &Session, kept: &Kept) {
    let values = kept.values.values().map(plain).chain(kept.cookies.0.values().cloned());
    values.for_each(|value| session.add_login_token(&value));
}

fn reply_of_command(output: command::Output) -> Result<Reply, ClientError> {
    match output.status.and_then(|status| status.code()) {
        Some(0) if output.is_cut() => Err(ClientError::unanswered("the output of the command is too long")),
        Some(0) => Ok(Reply::new(0, output.stdout)),
        Some(code) => Ok(Reply::new(code as u16, output.cause())),
        None => Err(ClientError::unanswered(format!("the command was killed: {}", output.cause()))),
    }
}

/// Turns the failure of a preparing step into the error of the request that has therefore not been sent.
fn require(step: &Request, answered: Sent<Answered>) -> Sent<()> {
    let Answered { meaning, reply, .. } = match answered {
        Err(SendError::Client(error)) => {
            return Err(ClientError::unsent(step.location.error(error.reason)).into());
        }
        other => other?,
    };
    let error = step.location.error(format!("{} gave {}", reply.request, reply.brief()));
    match meaning {
        Meaning::Success => Ok(()),
        _ if meaning == Meaning::Refused || reply.status == UNAUTHORIZED => Err(error.into()),
        _ => Err(ClientError::unsent(error).into()),
    }
}
