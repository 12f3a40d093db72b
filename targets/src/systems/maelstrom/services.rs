//! The services that nodes can call: three key-value stores with different guarantees, and timestamps.

use std::collections::{HashMap, VecDeque};

use serde_json::{Value as Json, json};
use serving::simulator::Stream;

use super::deviation::Deviation;
use super::line::{Fields, field};

pub(super) const NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// How many changes a read of `seq-kv` can miss.
const MAX_STALENESS: usize = 31;

/// Values are JSON text.
type Values = HashMap<String, String>;

enum Request<'a> {
    Read,
    Write(&'a str),
    Cas { from: &'a str, to: &'a str, may_create: bool },
}

/// An error code with its text.
type Refusal = (u8, String);

/// Returns what is worth a warning about a request to the named service.
pub(super) fn deviation(service: &str, fields: &Fields<'_>) -> Option<Deviation> {
    let kind: String = field(fields, "type").unwrap_or_default();
    match (service, Request::of(&kind, fields)) {
        ("lin-tso", _) if kind == "ts" => None,
        ("lin-tso", _) | (_, None) => Some(Deviation::UnknownRequest(kind)),
        ("lww-kv", Some(Request::Cas { may_create: true, .. })) => Some(Deviation::CreatesInLww),
        ("lww-kv", Some(Request::Read)) => Some(Deviation::ReadsLww),
        _ => None,
    }
}

/// A missing field is null, as in Maelstrom. Many encoders leave out empty fields.
fn or_null<'a>(fields: &Fields<'a>, name: &str) -> &'a str {
    fields.get(name).copied().map_or("null", |value| value.get())
}

fn is_same(one: &str, other: &str) -> bool {
    one == other || spelling(one) == spelling(other)
}

impl<'a> Request<'a> {
    fn of(kind: &str, fields: &Fields<'a>) -> Option<Self> {
        match kind {
            "read" => Some(Request::Read),
            "write" => Some(Request::Write(or_null(fields, "value"))),
            "cas" => Some(Request::Cas {
                from: or_null(fields, "from"),
                to: or_null(fields, "to"),
                may_create: !["null", "false"].contains(&or_null(fields, "create_if_not_exists")),
            }),
            _ => None,
        }
    }

    /// Returns the value to store, if any. Some programs compare the texts of the errors with those of Maelstrom.
    fn change(&self, current: Option<&str>) -> Result<Option<&'a str>, Refusal> {
        match (self, current) {
            (Request::Write(to), _) | (Request::Cas { to, may_create: true, .. }, None) => Ok(Some(to)),
            (_, None) => Err((20, "key does not exist".to_owned())),
            (Request::Read, _) => Ok(None),
            (Request::Cas { from, to, .. }, Some(current)) if is_same(from, current) => Ok(Some(to)),
            (Request::Cas { from, .. }, Some(current)) => {
                Err((22, format!("current value {current:.200} is not {from:.200}")))
            }
        }
    }
}

/// Removes the differences in spaces and in the order of fields. A number that is too long for that stays as it is.
fn spelling(text: &str) -> String {
    let is_long = text.split(|it: char| !it.is_ascii_digit()).any(|digits| digits.len() > 19);
    match serde_json::from_str::<Json>(text) {
        Ok(mut value) if !(is_long && text.starts_with(|it: char| it.is_ascii_digit() || it == '-')) => {
            value.sort_all_objects();
            value.to_string()
        }
        _ => text.to_owned(),
    }
}

fn resized(bytes: usize, key: &str, old: Option<&String>, new: &str) -> usize {
    (bytes + key.len() + new.len()).saturating_sub(old.map_or(0, |old| key.len() + old.len()))
}

/// Serves reads from older states, but never moves a caller backwards.
#[derive(Default)]
struct Sequential {
    values: Values,
    /// The number of changes, and the key and the old value of the last ones.
    version: usize,
    undo: VecDeque<(String, Option<String>)>,
    seen: HashMap<String, usize>,
}

/// Two replicas that each take requests, and sometimes merge. The later write of a key wins.
#[derive(Default)]
struct Replica {
    values: HashMap<String, (u64, String)>,
    clock: u64,
    unmerged: Vec<String>,
}

pub(super) struct Services {
    stream: Stream,
    linearizable: Values,
    sequential: Sequential,
    replicas: [Replica; 2],
    timestamp: u64,
    /// The size of the stored keys and values.
    pub(super) bytes: usize,
}

impl Services {
    pub(super) fn new(seed: u64) -> Self {
        let (linearizable, sequential, replicas) = Default::default();
        let stream = Stream::new(seed, "services");
        Services { stream, linearizable, sequential, replicas, timestamp: 0, bytes: 0 }
    }

    /// Returns the body of the reply, or `None` for an unknown type. `service` is an index into [`NAMES`].
    pub(super) fn answer(&mut self, service: usize, caller: &str, fields: &Fields<'_>) -> Option<String> {
        let kind: String = field(fields, "type").unwrap_or_default();
        let served = match NAMES[service] {
            "lin-tso" if kind == "ts" => {
                self.timestamp += 1;
                Ok(format!(r#","ts":{}"#, self.timestamp - 1))
            }
            "lin-tso" => return None,
            name => {
                let request = Request::of(&kind, fields)?;
                let key = spelling(or_null(fields, "key"));
                let read = match name {
                    "lin-kv" => self.linearizable(key, &request),
                    "seq-kv" => self.sequential(caller, key, &request),
                    _ => self.eventual(key, &request),
                };
                read.map(|found| found.map(|value| format!(r#","value":{value}"#)).unwrap_or_default())
            }
        };
        let id = format!(r#","in_reply_to":{}"#, or_null(fields, "msg_id"));
        Some(match served {
            Ok(rest) => format!(r#"{{"type":"{kind}_ok"{rest}{id}}}"#),
            Err((code, text)) => format!(r#"{{"type":"error","code":{code},"text":{}{id}}}"#, json!(text)),
        })
    }

    /// Like the other stores, returns what a read has found.
    fn linearizable(&mut self, key: String, request: &Request<'_>) -> Result<Option<String>, Refusal> {
        let current = self.linearizable.get(&key);
        let Some(new) = request.change(current.map(String::as_str))? else { return Ok(current.cloned()) };
        self.bytes = resized(self.bytes, &key, current, new);
        self.linearizable.insert(key, new.to_owned());
        Ok(None)
    }

    fn sequential(
        &mut self,
        caller: &str,
        key: String,
        request: &Request<'_>,
    ) -> Result<Option<String>, Refusal> {
        let Sequential { values, version, undo, seen } = &mut self.sequential;
        let seen = seen.entry(caller.to_owned()).or_default();
        let oldest = (*seen).max(*version - undo.len());
        *seen = self.stream.within(oldest as u64..*version as u64 + 1) as usize;
        let undone = undo.iter().skip(undo.len() - (*version - *seen)).find(|(changed, _)| *changed == key);
        let old = undone.map_or(values.get(&key), |(_, old)| old.as_ref());
        let Some(wanted) = request.change(old.map(String::as_str))? else { return Ok(old.cloned()) };
        // As in Maelstrom, a write that changes nothing in the old state does not make its caller catch up.
        if old.is_some_and(|old| is_same(old, wanted)) {
            return Ok(None);
        }
        // Only the newest state can change.
        *seen = *version;
        if let Some(new) = request.change(values.get(&key).map(String::as_str))? {
            self.bytes = resized(self.bytes, &key, values.get(&key), new);
            undo.push_back((key.clone(), values.insert(key, new.to_owned())));
            undo.drain(..undo.len().saturating_sub(MAX_STALENESS));
            *version += 1;
            *seen = *version;
        }
        Ok(None)
    }

    fn eventual(&mut self, key: String, request: &Request<'_>) -> Result<Option<String>, Refusal> {
        let [source, target, server] = [(); 3].map(|()| self.stream.within(0..2) as usize);
        if let Ok([source, target]) = self.replicas.get_disjoint_mut([source, target]) {
            target.clock = target.clock.max(source.clock);
            for (key, newer) in
                source.unmerged.drain(..).filter_map(|key| Some((key.clone(), source.values.get(&key)?)))
            {
                if target.values.get(&key).is_none_or(|known| known < newer) {
                    target.values.insert(key, newer.clone());
                }
            }
        }
        let replica = &mut self.replicas[server];
        let current = replica.values.get(&key).map(|(_, value)| value);
        let Some(new) = request.change(current.map(String::as_str))? else { return Ok(current.cloned()) };
        self.bytes = resized(self.bytes, &key, current, new);
        replica.clock += 1;
        replica.values.insert(key.clone(), (replica.clock, new.to_owned()));
        replica.unmerged.push(key);
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(services: &mut Services, service: usize, caller: &str, body: &str) -> Json {
        serde_json::from_str(&services.answer(service, caller, &serde_json::from_str(body).unwrap()).unwrap())
            .unwrap()
    }

    #[test]
    fn lin_kv_compares_values_whatever_their_spelling() {
        let mut services = Services::new(1);
        let mut ask = |body| ask(&mut services, 0, "n0", body);
        assert_eq!(ask(r#"{"type":"read","key":"k","msg_id":7}"#)["in_reply_to"], 7);
        assert_eq!(ask(r#"{"type":"cas","key":"k","from":1,"to":2}"#)["code"], 20);
        assert_eq!(
            ask(r#"{"type":"cas","key":"k","from":1,"to":{"a":1,"b":2},"create_if_not_exists":true}"#)["type"],
            "cas_ok"
        );
        assert_eq!(
            ask(r#"{"type":"cas","key":"k","from":{"b": 2, "a": 1},"to":100000000000000000001}"#)["type"],
            "cas_ok"
        );
        assert_eq!(ask(r#"{"type":"cas","key":"k","from":100000000000000000002,"to":4}"#)["code"], 22);
    }

    #[test]
    fn a_missing_field_is_null_and_an_unknown_type_gets_no_answer() {
        let mut services = Services::new(1);
        for (body, reply) in [
            (r#"{"type":"cas","key":1,"to":2,"create_if_not_exists":1}"#, "cas_ok"),
            (r#"{"type":"cas","key":1,"to":3}"#, "error"),
            (r#"{"type":"write"}"#, "write_ok"),
            (r#"{"type":"cas","key":null,"from":null}"#, "cas_ok"),
        ] {
            assert_eq!(ask(&mut services, 0, "n0", body)["type"], reply, "{body}");
        }
        assert_eq!(services.answer(0, "n0", &serde_json::from_str(r#"{"type":"error"}"#).unwrap()), None);
    }

    #[test]
    fn only_a_write_that_changes_seq_kv_makes_the_next_read_current() {
        for changes in [false, true] {
            let mut services = Services::new(1);
            let mut stale = 0;
            for round in 0..100 {
                ask(&mut services, 1, "n0", &format!(r#"{{"type":"write","key":0,"value":{round}}}"#));
                let mark = if changes { round } else { 0 };
                ask(&mut services, 1, "n1", &format!(r#"{{"type":"write","key":1,"value":{mark}}}"#));
                stale +=
                    usize::from(ask(&mut services, 1, "n1", r#"{"type":"read","key":0}"#)["value"] != round);
            }
            assert_eq!(stale == 0, changes);
        }
    }

    #[test]
    fn seq_kv_is_stale_but_never_goes_back() {
        let (mut services, mut last, mut stale) = (Services::new(1), 0, 0);
        for written in 1..=2000 {
            ask(&mut services, 1, "n0", &format!(r#"{{"type":"write","key":0,"value":{written}}}"#));
            assert_eq!(ask(&mut services, 1, "n0", r#"{"type":"read","key":0}"#)["value"], written);
            for _ in 0..3 * usize::from(written % 50 == 0) {
                let read =
                    ask(&mut services, 1, "n1", r#"{"type":"read","key":0}"#)["value"].as_i64().unwrap();
                assert!(read >= last);
                (last, stale) = (read, stale + usize::from(read < written));
            }
        }
        assert!(stale > 40, "{stale}");
    }

    #[test]
    fn lww_kv_lags_and_then_converges() {
        let (mut services, mut missed) = (Services::new(1), 0);
        for key in 0..100 {
            ask(&mut services, 2, "n0", &format!(r#"{{"type":"write","key":{key},"value":1}}"#));
            let read = format!(r#"{{"type":"read","key":{key}}}"#);
            let found: Vec<bool> =
                (0..80).map(|_| ask(&mut services, 2, "n0", &read)["value"] == 1).collect();
            missed += usize::from(!found[0]);
            assert!(found[60..].iter().all(|it| *it));
        }
        assert!(missed > 10, "{missed}");
    }
}
