//! Finds the requests that create the object of a path, and its parents. Each parameter of the path then has a
//! value from their answers, so that a scenario changes only what it has created.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::api::{Api, Schema, parameter, segments, shape};
use super::sample::{Sampler, Use, is_plain, is_risky, words};

const MAX_SEGMENTS: usize = 16;
/// The fields that can stand for an object in a path, by the last word of the parameter.
const NUMBERS: [&str; 1] = ["number"];
const IDS: [&str; 4] = ["id", "uuid", "uid", "pk"];
const NAMES: [&str; 6] = ["login", "username", "slug", "name", "id", "uuid"];

/// Why a path has no scenario.
#[derive(Debug, thiserror::Error)]
pub(super) enum LeftOut {
    #[error("it may concern other hosts or logins")]
    Risky,
    #[error("its path has unusual characters, or too many parts")]
    Unusual,
    #[error("no plain POST creates it or its parent")]
    NotCreated,
    #[error("a new one needs `{0:.60}`")]
    Needs(String),
    #[error("no request changes it")]
    Unchanged,
}

/// The request that creates one object.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Creation {
    /// As a template.
    pub(super) path: String,
    /// The field of the request that has the body, and the body.
    pub(super) body: Option<(&'static str, Json)>,
    /// The names and expressions of the parameters.
    pub(super) keep: Vec<(String, String)>,
    /// Whether a GET of its path lists such objects.
    pub(super) has_list: bool,
}

pub(super) struct Resource<'d> {
    /// As a template.
    pub(super) path: String,
    pub(super) operations: &'d Json,
    /// The parents first.
    pub(super) creations: Vec<Creation>,
}

pub(super) struct Finder<'a, 'd> {
    api: &'a Api<'d>,
    /// The paths without parameters that have a POST, by the schema of its answer.
    by_answer: BTreeMap<*const Json, Vec<(&'d str, &'d Json)>>,
}

fn template(parts: &[String], spelled: &str) -> String {
    format!("/{}{}", parts.join("/"), if spelled.ends_with('/') && !parts.is_empty() { "/" } else { "" })
}

impl<'a, 'd> Finder<'a, 'd> {
    pub(super) fn new(api: &'a Api<'d>) -> Self {
        let mut by_answer = BTreeMap::<_, Vec<_>>::new();
        for &(path, item) in api.paths.values() {
            let answer = api.answer(&item["post"]);
            // Any other POST may return an object that was there before.
            let creates = item["post"]["responses"].get("201").is_some() && !answer.is_null();
            if creates && !is_risky(path) && segments(path).into_iter().all(is_plain) {
                by_answer.entry(std::ptr::from_ref(answer)).or_default().push((path, item));
            }
        }
        Finder { api, by_answer }
    }

    pub(super) fn resource(&self, path: &str, operations: &'d Json) -> Result<Resource<'d>, LeftOut> {
        let all = segments(path);
        let mut fixed = all.iter().filter(|segment| parameter(segment).is_none());
        if all.len() > MAX_SEGMENTS || !fixed.clone().all(|segment| is_plain(segment)) {
            return Err(LeftOut::Unusual);
        }
        if fixed.any(|segment| is_risky(segment)) {
            return Err(LeftOut::Risky);
        }
        let mut parts: Vec<String> = Vec::new();
        let mut creations = Vec::new();
        while let Some(segment) = all.get(parts.len()) {
            let count = all[parts.len()..].iter().take_while(|it| parameter(it).is_some()).count();
            if count == 0 {
                parts.push((*segment).to_owned());
                continue;
            }
            let creation = self.creation(&all[..parts.len() + count], &parts)?;
            parts.extend(creation.keep.iter().map(|(name, _)| format!("{{{{ {name} }}}}")));
            creations.push(creation);
        }
        Ok(Resource { path: template(&parts, path), operations, creations })
    }

    /// `item` is the path of an object, and `parent` the template of its part before the last parameters.
    fn creation(&self, item: &[&str], parent: &[String]) -> Result<Creation, LeftOut> {
        let api = self.api;
        let known = api.paths.get(&shape(item));
        let read = known.map_or(&Json::Null, |(_, operations)| &operations["get"]);
        let usual = api.paths.get(&shape(&item[..parent.len()])).filter(|(_, it)| it.get("post").is_some());
        let mut candidates =
            Vec::from_iter(usual.map(|(spelled, operations)| (template(parent, spelled), *operations)));
        if parent.iter().all(|part| is_plain(part)) {
            let others = self.by_answer.get(&std::ptr::from_ref(api.answer(read))).into_iter().flatten();
            candidates.extend(
                others.take(MAX_SEGMENTS).map(|(path, operations)| ((*path).to_owned(), *operations)),
            );
        }
        // Its own path has the same parameters for every child.
        let names = known.map_or_else(|| item.to_vec(), |(spelled, _)| segments(spelled));
        let mut problem = LeftOut::NotCreated;
        for (path, operations) in candidates.into_iter().filter(|(_, it)| !api.needs_more(&it["post"])) {
            let post = &operations["post"];
            let sampled = api.body(post).map(|(field, schema)| {
                Sampler::new(api)
                    .object(&api.schema(schema), Use::Creation)
                    .map(|body| (field, Json::from(body)))
            });
            let answer =
                api.schema(Some(api.answer(post)).filter(|it| !it.is_null()).unwrap_or(api.answer(read)));
            let keep = |at: usize| {
                let name = parameter(names[at])?;
                let owner = words(parent.last().map_or("", String::as_str)).join("_");
                let variable =
                    format!("{}_{}", owner.trim_end_matches('s'), words(name).pop().unwrap_or_default());
                let is_usable =
                    variable.starts_with(|c: char| c.is_ascii_alphabetic()) && !path.contains(&variable);
                Some((
                    if is_usable { variable } else { format!("part_{at}") },
                    self.key(name, &answer, true)?,
                ))
            };
            match (sampled.transpose(), (parent.len()..item.len()).map(keep).collect()) {
                (Ok(body), Some(keep)) => {
                    let has_list = operations.get("get").is_some_and(|list| !api.needs_more(list));
                    return Ok(Creation { path, body, keep, has_list });
                }
                (Err(field), _) => problem = LeftOut::Needs(field.to_owned()),
                (Ok(_), None) => {}
            }
        }
        Err(problem)
    }

    /// Returns the expression for the field of an answer that a parameter means.
    fn key(&self, parameter: &str, answer: &Schema<'d>, is_outermost: bool) -> Option<String> {
        let wanted = words(parameter);
        let last = wanted.last().map_or("", String::as_str);
        let usual: &[&str] = match last {
            "index" | "number" => &NUMBERS,
            _ if IDS.contains(&last) => &IDS,
            _ => &NAMES,
        };
        let is_name = |name: &&str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let exact = answer.properties.keys().copied().filter(is_name).find(|name| words(name) == wanted);
        let mut candidates = exact.into_iter().chain([last]).chain(usual.iter().copied()).chain(["data"]);
        let Some(name) = candidates.find(|name| answer.properties.contains_key(name)) else {
            return answer
                .properties
                .is_empty()
                .then(|| format!("json.{}", if last == "name" { last } else { "id" }));
        };
        let field = self.api.schema(answer.properties[name]);
        match field.kind() {
            "object" if is_outermost => {
                Some(self.key(parameter, &field, false)?.replacen('.', &format!(".{name}."), 1))
            }
            "object" | "array" => None,
            _ => Some(format!("json.{name}")),
        }
    }
}
