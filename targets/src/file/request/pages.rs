//! Decides whether the answer to a read is whole, and asks for its next page. A partial answer never counts.

use serde_json::{Map, Value as Json};
use url::form_urlencoded;

use super::links;
use super::render::plain;
use super::reply::{Reply, is_true};
use crate::clients::web::HttpRequest;

const PARTIAL_CONTENT: u16 = 206;
const TOTAL_HEADERS: [&str; 4] = ["x-total-count", "x-total", "total-records", "x-wp-total"];
/// The names below are in lower case, and without `_` and `-`.
const ENVELOPES: [&str; 7] =
    ["meta", "metadata", "links", "pagination", "paging", "pageinfo", "responsemetadata"];
const MORE: [&str; 11] = [
    "next",
    "nextpage",
    "nextpagetoken",
    "nexttoken",
    "nextcursor",
    "nextlink",
    "continuationtoken",
    "hasmore",
    "hasnext",
    "hasnextpage",
    "istruncated",
];
const TOTALS: [&str; 5] = ["totalcount", "totalitems", "totalelements", "totalresults", "totalentries"];
/// An order has a `total` too, so these count only beside one of [`PAGING`].
const VAGUE_TOTALS: [&str; 2] = ["total", "count"];
const PAGING: [&str; 7] = ["limit", "offset", "page", "perpage", "pagesize", "skip", "previous"];

fn simple(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '-'], "")
}

/// Returns the fields of an object and of its envelopes, each with its simple and its real name.
fn paging_fields(object: &Map<String, Json>) -> Vec<(String, String, &Json)> {
    let mut all = Vec::new();
    for (name, value) in object {
        match value.as_object().filter(|_| ENVELOPES.contains(&simple(name).as_str())) {
            Some(inner) => {
                all.extend(inner.iter().map(|(key, it)| (simple(key), format!("{name}.{key}"), it)))
            }
            None => all.push((simple(name), name.clone(), value)),
        }
    }
    all
}

/// Returns the length of the longest list that the answer is, or has at its top.
fn length(json: &Json) -> Option<usize> {
    let inner = json.as_object().into_iter().flat_map(Map::values);
    inner.chain([json]).filter_map(Json::as_array).map(Vec::len).max()
}

impl Reply {
    /// Returns the link to the next page of a list, if the answer has one in a common form.
    pub(super) fn next_link(&self) -> Option<&str> {
        if self.json.as_ref().is_some_and(|json| !json.is_object() && !json.is_array()) {
            return None;
        }
        let in_body = || {
            let json = self.json.as_ref().filter(|json| length(json).is_some())?;
            let mut fields = paging_fields(json.as_object()?).into_iter();
            fields.find(|(name, ..)| name == "next")?.2.as_str().filter(|link| link.contains('?'))
        };
        self.headers("link")
            .find_map(links::next_in)
            .or_else(|| self.headers("next-page").next())
            .or_else(in_body)
    }

    /// Says how the answer announces more than it has. The expression `next` has found no further page. It has
    /// the last word on the fields that it names, and once it has found a page.
    pub(super) fn announcement(&self, next: &str) -> Option<String> {
        if next.trim() == "none" || self.pages > 1 {
            return None;
        }
        if self.status == PARTIAL_CONTENT {
            return Some("its status is 206".to_owned());
        }
        let json = self.json.as_ref()?;
        let length = length(json)? as u64;
        let exceeds = |name: &&str| {
            self.headers(name).any(|total| total.trim().parse().is_ok_and(|it: u64| it > length))
        };
        if let Some(name) = TOTAL_HEADERS.into_iter().find(exceeds) {
            return Some(format!("its header `{name}` exceeds its {length} items"));
        }
        let fields = paging_fields(json.as_object()?);
        let is_paged = fields.len() == 2 || fields.iter().any(|(name, ..)| PAGING.contains(&name.as_str()));
        fields.iter().filter(|(_, spelled, _)| !next.contains(spelled)).find_map(|(name, spelled, value)| {
            let is_total =
                TOTALS.contains(&name.as_str()) || is_paged && VAGUE_TOTALS.contains(&name.as_str());
            match value.as_u64() {
                Some(total) if is_total && total > length => {
                    Some(format!("its `{spelled}` exceeds its {length} items"))
                }
                _ => (MORE.contains(&name.as_str()) && is_true(value)).then(|| format!("it has `{spelled}`")),
            }
        })
    }

    /// Adds the next page: the items of its lists, and the latest value of every other field.
    pub(super) fn append(&mut self, page: Reply) {
        self.text.push('\n');
        self.text.push_str(&page.text);
        self.pages = page.pages;
        match (&mut self.json, page.json) {
            (Some(json), Some(more)) => merge(json, more),
            (json, _) => *json = None,
        }
    }
}

fn merge(json: &mut Json, more: Json) {
    match (json, more) {
        (Json::Array(items), Json::Array(more)) => items.extend(more),
        // Some languages write an empty list like this.
        (Json::Array(_), Json::Null) => {}
        (Json::Object(fields), Json::Object(more)) => {
            fields.retain(|name, value| value.is_array() || value.is_object() || more.contains_key(name));
            more.into_iter().for_each(|(name, value)| merge(fields.entry(name).or_insert(Json::Null), value));
        }
        (json, more) => *json = more,
    }
}

/// Returns the request with a cursor: in its body if that is a JSON object, and else in its query.
pub(super) fn with_cursor(asked: &HttpRequest, name: &str, cursor: &Json) -> HttpRequest {
    if let Ok(Json::Object(mut body)) = serde_json::from_str(&asked.body) {
        body.insert(name.to_owned(), cursor.clone());
        return HttpRequest { body: Json::Object(body).to_string(), ..asked.clone() };
    }
    let (path, query) = asked.path.split_once('?').unwrap_or((&asked.path, ""));
    let is_other = |pair: &&str| form_urlencoded::parse(pair.as_bytes()).any(|(known, _)| known != name);
    let own = form_urlencoded::Serializer::new(String::new()).append_pair(name, &plain(cursor)).finish();
    let query = Vec::from_iter(query.split('&').filter(is_other).chain([own.as_str()])).join("&");
    HttpRequest { path: format!("{path}?{query}"), ..asked.clone() }
}
