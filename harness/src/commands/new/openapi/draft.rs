//! Writes the scenarios of an API as TOML.

use std::collections::{BTreeMap, BTreeSet};

use checkers::internal::cold;
use results::text::{shorten, visible};
use serde_json::Value as Json;

use super::api::{Api, parameter, segments};
use super::resource::{Creation, Finder, LeftOut, Resource};
use super::sample::{Sampler, Use, is_plain, words};
use super::{Drafts, OpenApiError};
use crate::drivers::failure_search::shrink::case::quoted;

const MAX_SCENARIOS: usize = 100;
/// Further fields of a PATCH become comments, since the number of pairs grows with the square.
const MAX_EDITS: usize = 4;
const MAX_FIELDS: usize = 25;
const MAX_NAME_BYTES: usize = 50;
/// A parent of this many scenarios is created only once.
const SHARED_FROM: usize = 5;
/// These fields take any text.
const FREE_TEXT: [&str; 7] = ["name", "title", "body", "description", "text", "content", "notes"];
const LOGIN: &str = "\
# The API needs a login. Give a fixed header, or a request that gets a token:
# login = { post = \"/login\", json = { user = \"test\", password = \"test\" }, keep.token = \"json.token\" }
# headers.Authorization = \"Bearer {{ token }}\"
";

fn toml(value: &Json) -> String {
    let field = |(name, value): (&String, &Json)| {
        let is_bare = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        format!(" {} = {}", if is_bare { name.clone() } else { quoted(name) }, toml(value))
    };
    match value {
        Json::Object(fields) => format!("{{{} }}", Vec::from_iter(fields.iter().map(field)).join(",")),
        Json::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(toml)).join(", ")),
        Json::String(text) => quoted(text),
        other => other.to_string(),
    }
}

fn request(method: &str, path: &str, body: Option<&(&str, Json)>, keep: &[(String, String)]) -> String {
    let mut fields = vec![format!("{method} = {}", quoted(path))];
    fields.extend(body.map(|(field, body)| format!("{field} = {}", toml(body))));
    fields.extend(keep.iter().map(|(name, expression)| format!("keep.{name} = {}", quoted(expression))));
    format!("{{ {} }}", fields.join(", "))
}

fn steps(name: &str, creations: &[Creation]) -> String {
    let line = |it: &Creation| format!("  {},\n", request("post", &it.path, it.body.as_ref(), &it.keep));
    format!("{name} = [\n{}]\n", String::from_iter(creations.iter().map(line)))
}

/// Returns a name of these words that is not `taken` yet, and takes it.
fn new_name(text: &str, taken: &mut BTreeSet<String>) -> String {
    let mut name = words(text).join("-");
    name.truncate(MAX_NAME_BYTES);
    if !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        name.insert_str(0, "at-");
    }
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    [name.clone()].into_iter().chain(numbered).find(|name| taken.insert(name.clone())).unwrap_or_default()
}

/// Returns a line for each field that a PATCH, or else a PUT, can change.
fn edits<'d>(api: &Api<'d>, resource: &Resource<'d>) -> Option<Vec<String>> {
    let operations = resource.operations;
    let (method, (kind, schema)) =
        ["patch", "put"].into_iter().find_map(|it| Some((it, api.body(operations.get(it)?)?)))?;
    let schema = api.schema(schema);
    let required = Sampler::new(api).object(&schema, Use::Change).ok()?;
    let shown = api.schema(api.answer(&operations["get"])).properties;
    let own = resource.creations.last()?;
    let mut fields = Vec::from_iter(schema.properties.iter());
    fields.retain(|(name, property)| {
        // The look would lose an object that gets another name.
        let is_in_path =
            own.keep.iter().any(|(_, expression)| expression.strip_prefix("json.") == Some(name));
        (shown.is_empty() || shown.contains_key(*name))
            && !is_in_path
            && api.schema(property).get("readOnly") != true
    });
    cold::sort_by_key(&mut fields, |(name, property)| {
        (!FREE_TEXT.contains(name), api.schema(property).kind() != "boolean")
    });
    let mut taken = BTreeSet::new();
    let mut lines = Vec::new();
    for (name, property) in fields.into_iter().take(MAX_FIELDS) {
        let Some(value) = Sampler::new(api).value(name, property, Use::Change) else { continue };
        if own.body.as_ref().is_some_and(|(_, body)| body[name] == value) {
            continue;
        }
        let mut body = required.clone();
        body.insert((*name).to_owned(), value);
        let mark = if lines.len() < MAX_EDITS { "" } else { "# " };
        let action = new_name(&format!("set {name}"), &mut taken);
        lines.push(format!(
            "{mark}do.{action} = {}",
            request(method, &resource.path, Some(&(kind, body.into())), &[])
        ));
    }
    Some(lines)
}

/// Returns the lines of the actions.
fn actions<'d>(api: &Api<'d>, resource: &Resource<'d>) -> Result<Vec<String>, LeftOut> {
    let mut lines = edits(api, resource).unwrap_or_default();
    let deletion = resource.operations.get("delete").filter(|operation| !api.needs_more(operation));
    lines.extend(deletion.map(|_| format!("do.delete = {}", request("delete", &resource.path, None, &[]))));
    if lines.is_empty() { Err(LeftOut::Unchanged) } else { Ok(lines) }
}

fn scenario(name: &str, resource: &Resource<'_>, mut lines: Vec<String>, shared: &[Creation]) -> String {
    let has_shared_parent = resource.creations.len() > 1 && shared.contains(&resource.creations[0]);
    let setup = &resource.creations[usize::from(has_shared_parent)..];
    // Only the list of a parent of its own has nothing from other trials.
    if let [_, .., own @ Creation { has_list: true, .. }] = setup {
        let twin =
            request("post", &own.path, own.body.as_ref(), &[]).replace("{{ fresh }}", "{{ fresh }}-new");
        lines.extend([
            format!("do.create = {twin}"),
            format!("look.list = {}", request("get", &own.path, None, &[])),
        ]);
    }
    lines.push(format!("look.item = {}", request("get", &resource.path, None, &[])));
    format!("\n[scenario.{name}]\n{}{}\n", steps("setup", setup), lines.join("\n"))
}

/// Returns the parents of many resources. No two keep the same name.
fn shared_parents<'r>(resources: impl Iterator<Item = &'r Resource<'r>>) -> Vec<Creation> {
    let mut children = BTreeMap::<&str, Vec<&Creation>>::new();
    for parent in resources.filter(|it| it.creations.len() > 1).map(|it| &it.creations[0]) {
        children.entry(&parent.keep[0].0).or_default().push(parent);
    }
    children.into_values().filter(|all| all.len() >= SHARED_FROM).map(|all| all[0].clone()).collect()
}

pub(super) fn all(api: &Api<'_>) -> Result<Drafts, OpenApiError> {
    let finder = Finder::new(api);
    let mut found = Vec::new();
    let mut left_out = Vec::new();
    for (shape, &(path, operations)) in &api.paths {
        let is_object = segments(path).last().is_some_and(|last| parameter(last).is_some());
        if !is_object || operations.get("get").is_none() {
            continue;
        }
        let path_words = shorten(&visible(path), 200);
        match finder.resource(path, operations).and_then(|it| Ok((shape, actions(api, &it)?, it))) {
            Ok(_) if found.len() == MAX_SCENARIOS => {
                left_out.push(format!("{path_words}: the file has enough scenarios"))
            }
            Ok(drafted) => found.push(drafted),
            Err(reason) => left_out.push(format!("{path_words}: {}", visible(&reason.to_string()))),
        }
    }
    if found.is_empty() {
        return Err(OpenApiError::NoResource(
            left_out.first().map(|first| format!(" ({first})")).unwrap_or_default(),
        ));
    }
    let shared = shared_parents(found.iter().map(|(.., resource)| resource));
    let mut text = String::new();
    if !api.base().is_empty() && segments(api.base()).into_iter().all(is_plain) {
        text += &format!("base = {}\n", quoted(api.base()));
    }
    text.extend(api.needs_login().then_some(LOGIN));
    text.extend(shared.first().map(|_| steps("once", &shared)));
    let mut taken = BTreeSet::new();
    for (shape, lines, resource) in &found {
        text += &scenario(&new_name(shape, &mut taken), resource, lines.clone(), &shared);
    }
    text.extend(left_out.first().map(|_| "\n# These paths have no scenario:\n"));
    text.extend(left_out.iter().take(10 * MAX_SCENARIOS).map(|line| format!("# {line}\n")));
    Ok(Drafts { operations: api.operation_count(), scenarios: found.len(), text })
}
