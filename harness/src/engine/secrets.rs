//! The secrets of a run: one set, which is masked in all that the run prints or stores.
//!
//! | module | contents |
//! |---|---|
//! | `given`, `deployed` | find the secrets in options and variables, and in containers and pods |
//! | `arguments` | masks them in command lines |
//! | `files` | masks them in files |
//! | `custody`, `caretaker` | protect the files of a run until they are masked, also if the run is killed |
//!
//! The record is masked before the check, so no fingerprint contains a secret, and a later check sees the same text.
//! Masking must not change the verdict, so each secret has a [`Reach`].

mod arguments;
pub(crate) mod caretaker;
pub(crate) mod custody;
pub(crate) mod deployed;
mod files;
pub(crate) mod given;

use std::collections::BTreeMap;
use std::error::Error;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use aho_corasick::AhoCorasick;
use checkers::{Event, Value};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use targets::adapter::Adapter;
use targets::adapter::secrets::{Reference, is_common};
use targets::internal::attached::DeploymentSecrets;
use targets::internal::{is_switch, spellings};

pub(crate) use arguments::{
    STARS, give_again, hide_own_arguments, mask_command, mask_secret, mask_text, mask_urls,
};
pub use arguments::{message_without_secrets, without_secrets};

/// So many bytes count as the secret, because a long message may be cut off within it.
const TELLING_BYTES: usize = 12;
/// A shorter value is also a part of many words.
const DISTINCT_BYTES: usize = 6;
/// A shorter value is also a key or a value of many workloads.
const MIN_BYTES: usize = 3;
/// How the name of a secret ends, in lower case.
const NAME_ENDINGS: [&str; 9] =
    ["password", "passwd", "pass", "pwd", "secret", "token", "auth", "key", "pin"];
/// What can stand between the name and the value.
const JOINERS: &[u8] = b"=: \t\"'\\";
/// The fields of the nemesis's events that can quote a server.
const QUOTING_FIELDS: [&str; 8] = ["log_tail", "what", "status", "text", "reason", "error", "line", "values"];

/// Where a secret is masked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Reach {
    /// In a URL, and after a name such as `password=`. Elsewhere it is an ordinary word or number.
    Named,
    /// Wherever it is a whole word.
    Word,
    /// In every text, but not in the fields of a record, where it could be a name or a number of the run's own.
    Text,
    /// Also in those fields, such as the values that clients have read.
    Everywhere,
}

impl Reach {
    fn of(secret: &str) -> Self {
        let is_number = secret.bytes().all(|byte| byte.is_ascii_digit());
        let may_be_name = secret.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
        match secret.len() {
            _ if is_common(secret) => Reach::Named,
            ..DISTINCT_BYTES if is_number => Reach::Named,
            ..DISTINCT_BYTES => Reach::Word,
            length if is_number || may_be_name && length < TELLING_BYTES => Reach::Text,
            _ => Reach::Everywhere,
        }
    }
}

/// How one secret is masked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Masking {
    reach: Reach,
    /// So many of its first bytes count as the secret.
    telling_bytes: usize,
}

impl From<Reach> for Masking {
    fn from(reach: Reach) -> Self {
        Masking { reach, telling_bytes: TELLING_BYTES }
    }
}

impl Masking {
    /// A start that one of the `public` texts also has does not tell the secret, as in `orders-service-dev`.
    fn among(secret: &str, public: &[&str]) -> Self {
        let is_public = |part: &str| public.iter().any(|text| text.contains(part));
        if is_public(secret) {
            return Reach::Named.into();
        }
        let tells = |bytes: &usize| secret.get(..*bytes).is_some_and(|start| !is_public(start));
        let telling_bytes = (TELLING_BYTES..secret.len()).find(tells).unwrap_or(secret.len());
        Masking { reach: Reach::of(secret), telling_bytes: telling_bytes.max(TELLING_BYTES) }
    }
}

type Values = BTreeMap<String, Masking>;

/// A set of secrets.
#[derive(Clone, Default)]
pub(crate) struct Secrets {
    values: Values,
    spellings: Vec<(String, Masking)>,
    /// Finds their starts in one pass, since scenarios can create hundreds of tokens.
    starts: Option<AhoCorasick>,
}

impl Secrets {
    pub(crate) fn new(values: &[String]) -> Self {
        Self::among(values, &[])
    }

    /// `public` are the names and texts that the run itself uses, and that must stay readable.
    pub(crate) fn among(values: &[String], public: &[&str]) -> Self {
        let secrets = values.iter().filter(|value| value.len() >= MIN_BYTES && !is_switch(value));
        Self::of_values(secrets.map(|secret| (secret.clone(), Masking::among(secret, public))).collect())
    }

    fn of_values(values: Values) -> Self {
        // A search plans thousands of runs with the same secrets.
        static LAST: Mutex<Option<Secrets>> = Mutex::new(None);
        if values.is_empty() {
            return Secrets::default();
        }
        let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|last| last.values != values);
        last.get_or_insert_with(|| Self::compiled(values)).clone()
    }

    fn compiled(values: Values) -> Self {
        let spelled = values
            .iter()
            .flat_map(|(secret, masking)| spellings(secret).into_iter().map(|text| (text, *masking)));
        let spellings: Vec<(String, Masking)> = spelled.collect();
        let starts = spellings.iter().map(|(secret, masking)| telling_start(secret, masking.telling_bytes));
        let starts = spellings.first().map(|_| AhoCorasick::new(starts).expect("fewer than 2^31 states"));
        Secrets { values, spellings, starts }
    }

    /// Adds those of containers and pods.
    fn with_deployed(&self, deployed: &DeploymentSecrets) -> Self {
        let mut values = self.values.clone();
        for secret in &deployed.distinct {
            // The plan may have added it already, with regard to the run's names.
            values.entry(secret.clone()).or_insert_with(|| Reach::of(secret).into());
        }
        values.extend(deployed.ordinary.iter().map(|secret| (secret.clone(), Reach::Named.into())));
        self.changed_to(values)
    }

    /// Adds those that the setup and the logins of a cluster have created so far.
    fn with_created(&self, target: &dyn Adapter) -> Self {
        let capabilities = target.capabilities();
        let of_setup = capabilities.formation.map(|formation| formation.setup_secrets()).unwrap_or_default();
        let tokens = capabilities.own_requests.map(|requests| requests.tokens()).unwrap_or_default();
        let created = of_setup.into_values().chain(tokens).filter(|secret| secret.len() >= DISTINCT_BYTES);
        let mut values = self.values.clone();
        values.extend(created.map(|secret| (secret, Reach::Everywhere.into())));
        self.changed_to(values)
    }

    fn changed_to(&self, values: Values) -> Self {
        if values == self.values { self.clone() } else { Self::of_values(values) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// An error without a secret keeps its type.
    pub(crate) fn mask_error(&self, error: Box<dyn Error>) -> Box<dyn Error> {
        let text = error.to_string();
        let masked = self.mask(&text);
        if masked == text { error } else { masked.into() }
    }

    /// Replaces each secret by three stars.
    pub(crate) fn mask(&self, text: &str) -> String {
        replaced(text, self.find(text.as_bytes(), Reach::Named))
    }

    /// Replaces each secret by as many stars, as in a masked file.
    pub(crate) fn starred(&self, text: &str) -> String {
        String::from_utf8_lossy(&starred(text.as_bytes(), self.find(text.as_bytes(), Reach::Named)))
            .into_owned()
    }

    /// Masks the value of `name=value`. A reference to a secret stays usable.
    pub(crate) fn mask_option(&self, option: &str) -> String {
        match option.split_once('=') {
            Some((name, value)) if Reference::parse(value).is_none() => {
                format!("{name}={}", self.mask(value))
            }
            _ => self.mask_field(option),
        }
    }

    /// Masks a field that a later check reads.
    pub(crate) fn mask_field(&self, text: &str) -> String {
        replaced(text, self.find(text.as_bytes(), Reach::Everywhere))
    }

    /// Masks all such fields of a value.
    pub(crate) fn mask_fields(&self, json: &mut Json) {
        match json {
            Json::String(text) => *text = self.mask_field(text),
            Json::Array(items) => items.iter_mut().for_each(|item| self.mask_fields(item)),
            Json::Object(fields) => fields.values_mut().for_each(|field| self.mask_fields(field)),
            _ => {}
        }
    }

    /// Returns whether a file of settings has a secret.
    pub(crate) fn are_in_settings(&self, content: &[u8]) -> bool {
        !self.find_in_settings(content).is_empty()
    }

    /// Masks the texts that an event quotes. The values of clients stay until the end, because generators use them.
    pub(crate) fn mask_event(&self, event: &mut Event) {
        if self.is_empty() {
            return;
        }
        if event.process.is_nemesis() {
            event.value = self.masked_value(&event.value, false);
        }
        if let Some(extra) = &mut event.extra {
            extra.error = extra.error.as_ref().map(|error| self.masked_value(error, true));
            extra.evidence = extra.evidence.as_ref().map(|evidence| self.masked_value(evidence, false));
        }
    }

    fn masked_value(&self, value: &Value, is_quoted: bool) -> Value {
        let field = |(name, value): &(Value, Value)| {
            let quotes = name.as_str().is_some_and(|name| QUOTING_FIELDS.contains(&name));
            (name.clone(), self.masked_value(value, is_quoted || quotes))
        };
        match value {
            Value::Str(text) if is_quoted => self.starred(text).into(),
            Value::List(items) => {
                Value::List(items.iter().map(|it| self.masked_value(it, is_quoted)).collect())
            }
            Value::Map(fields) => Value::Map(fields.iter().map(field).collect()),
            other => other.clone(),
        }
    }

    /// Returns where the secrets of at least this reach are, or their starts.
    fn find(&self, bytes: &[u8], least: Reach) -> Vec<Range<usize>> {
        self.places(bytes, |reach, place| match reach {
            _ if reach < least => false,
            Reach::Named => is_named(bytes, place),
            Reach::Word => is_word(bytes, place),
            Reach::Text | Reach::Everywhere => true,
        })
    }

    /// Settings can have a secret in any position, and no verdict depends on them.
    fn find_in_settings(&self, bytes: &[u8]) -> Vec<Range<usize>> {
        self.places(bytes, |reach, place| reach >= Reach::Text || is_word(bytes, place))
    }

    /// Spellings share their start, so none is masked before all are found.
    fn places(&self, bytes: &[u8], counts: impl Fn(Reach, &Range<usize>) -> bool) -> Vec<Range<usize>> {
        let mut places = Vec::new();
        for found in self.starts.iter().flat_map(|starts| starts.find_overlapping_iter(bytes)) {
            let (secret, masking) = &self.spellings[found.pattern().as_usize()];
            let at = found.start();
            let same =
                bytes[at..].iter().zip(secret.bytes()).take_while(|(one, other)| **one == *other).count();
            let part = &secret[..secret.floor_char_boundary(same)];
            // The last backslash may begin an escape in JSON, and the last quote may end the string.
            let length = if same < secret.len() { part.trim_end_matches(['\\', '"']).len() } else { same };
            let place = at..at + length;
            if counts(masking.reach, &place) {
                places.push(place);
            }
        }
        places
    }
}

fn telling_start(secret: &str, bytes: usize) -> &str {
    secret.get(..bytes).filter(|start| !is_common(start)).unwrap_or(secret)
}

fn is_word(bytes: &[u8], place: &Range<usize>) -> bool {
    // An escaped line break ends with a letter.
    let before = &bytes[..place.start];
    let begins = !before.last().is_some_and(u8::is_ascii_alphanumeric) || before.ends_with(b"\\n");
    begins && !bytes.get(place.end).is_some_and(u8::is_ascii_alphanumeric)
}

/// Returns whether a word stands as a secret: in a URL, or after a name such as `password=`.
fn is_named(bytes: &[u8], place: &Range<usize>) -> bool {
    let before = &bytes[..place.start];
    let after = &bytes[place.end..];
    let name_end = before.iter().rposition(|byte| !JOINERS.contains(byte)).map_or(0, |at| at + 1);
    let (name, joiner) = before.split_at(name_end);
    let has_ending = |ending: &&str| {
        name[name.len().saturating_sub(ending.len())..].eq_ignore_ascii_case(ending.as_bytes())
    };
    let goes_on = after.first().is_some_and(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(byte));
    !joiner.is_empty() && NAME_ENDINGS.iter().any(has_ending) && !goes_on
        || before.ends_with(b":") && after.starts_with(b"@")
}

fn starred(bytes: &[u8], places: Vec<Range<usize>>) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    places.into_iter().for_each(|place| bytes[place].fill(b'*'));
    bytes
}

fn replaced(text: &str, mut places: Vec<Range<usize>>) -> String {
    places.sort_by_key(|place| place.start);
    let mut masked = String::new();
    let mut done = 0;
    for place in places {
        if place.start >= done {
            masked.extend([&text[done..place.start], STARS]);
        }
        done = done.max(place.end);
    }
    masked + &text[done..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_an_escaped_secret_remains() {
        let secrets = Secrets::new(&[r#"open-sesame-now "ü"\<a>/tail"#.to_owned()]);
        for written in [
            r#"open-sesame-now "ü"\<a>/tail"#,
            r#"open-sesame-now \"ü\"\\<a>/tail"#,
            r#"open-sesame-now \"\u00fc\"\\<a>/tail"#,
            r#"open-sesame-now \\\"\\u00fc\\\"\\\\<a>/tail"#,
            r#"open-sesame-now \"ü\"\\\u003ca\u003e/tail"#,
            r#"open-sesame-now "ü"\\<a>/tail"#,
            r#"open-sesame-now "\xc3\xbc"\\<a>/tail"#,
            r"open-sesame-now &quot;ü&quot;\&lt;a&gt;/tail",
            "open-sesame-now+%22%C3%BC%22%5C%3Ca%3E%2Ftail",
            "open-sesame-n",
        ] {
            assert_eq!(secrets.starred(&format!("({written})")), format!("({})", "*".repeat(written.len())));
        }
        let login = data_encoding::BASE64.encode(b"user:open-sesame");
        assert!(Secrets::new(&["open-sesame".to_owned()]).starred(&login).contains(&"*".repeat(14)));
    }

    #[test]
    fn an_ordinary_word_is_masked_only_where_it_stands_as_a_secret() {
        let secrets = DeploymentSecrets { ordinary: ["postgres".to_owned()].into(), ..Default::default() };
        let masked = |text: &str| Secrets::default().with_deployed(&secrets).starred(text);
        assert_eq!(
            masked("postgres://postgres:postgres@db/postgres"),
            "postgres://postgres:********@db/postgres"
        );
        assert_eq!(masked("USER=postgres PASSWORD=postgres"), "USER=postgres PASSWORD=********");
        assert_eq!(masked(r#"{\"password\": \"postgres\"}"#), r#"{\"password\": \"********\"}"#);
        let unchanged = r#"postgres: password authentication failed for user "postgres"; key postgresql"#;
        assert_eq!(masked(unchanged), unchanged);
    }

    #[test]
    fn a_name_of_the_run_stays_although_a_secret_begins_with_it() {
        let secrets = Secrets::among(&["payments-store-dev-41".to_owned()], &["payments-store1"]);
        assert_eq!(secrets.mask("payments-store1 got payments-store-dev-41"), "payments-store1 got ***");
        assert_eq!(secrets.mask("cut off at payments-store-de"), "cut off at ***");
    }

    #[test]
    fn a_short_secret_is_masked_as_a_word_and_a_short_number_after_its_name() {
        let secrets = Secrets::new(&["x7Kq", "503", "yes"].map(str::to_owned));
        assert_eq!(secrets.mask("got x7Kq for ax7Kqb"), "got *** for ax7Kqb");
        assert_eq!(secrets.mask("status 503 for pin=503, auth=yes"), "status 503 for pin=***, auth=yes");
    }

    #[test]
    fn no_word_of_a_failure_is_masked_because_it_is_also_a_secret() {
        for line in [
            "thread 'main' panicked at",
            "panic: runtime error: index out of bounds",
            "Traceback (most recent call last):",
            "AddressSanitizer: segmentation fault",
            "Assertion failed: connection refused",
            "429 too many requests",
            "the ledger is negative",
        ] {
            for word in
                line.split(|c: char| !c.is_alphanumeric()).filter(|word| !["main", "out"].contains(word))
            {
                let secrets = Secrets::among(&[word.to_owned()], &["the ledger is negative"]);
                assert_eq!(secrets.starred(line), line, "{word}");
            }
        }
        let secrets = Secrets::new(&["authentication-4711".to_owned()]);
        assert_eq!(secrets.mask("authentication with authentication-4711"), "authentication with ***");
    }
}
