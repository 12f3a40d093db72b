//! The operations and schemas of an OpenAPI file, whether of version 2 or 3. No reference leaves the file.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use super::OpenApiError;

const METHODS: [&str; 7] = ["get", "post", "put", "patch", "delete", "head", "options"];
const MAX_PATHS: usize = 20_000;
/// A longer chain of references is a cycle, and a schema has at most this many parts.
const MAX_STEPS: usize = 64;

pub(super) struct Api<'d> {
    document: &'d Json,
    /// By their [`shape`], each as it is spelled and with its operations.
    pub(super) paths: BTreeMap<String, (&'d str, &'d Json)>,
}

/// A schema with its parts joined. Of alternatives, it has the first.
#[derive(Default)]
pub(super) struct Schema<'d> {
    parts: Vec<&'d Json>,
    pub(super) properties: BTreeMap<&'d str, &'d Json>,
    pub(super) required: BTreeSet<&'d str>,
}

impl<'d> Schema<'d> {
    pub(super) fn get(&self, keyword: &str) -> &'d Json {
        self.parts.iter().find_map(|part| part.get(keyword)).unwrap_or(&Json::Null)
    }

    pub(super) fn kind(&self) -> &'d str {
        let declared = self.get("type");
        let mut kinds = items(declared).iter().chain([declared]).filter_map(Json::as_str);
        kinds.find(|kind| *kind != "null").unwrap_or(if self.properties.is_empty() {
            "string"
        } else {
            "object"
        })
    }
}

pub(super) fn items(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn segments(path: &str) -> Vec<&str> {
    path.split('/').filter(|segment| !segment.is_empty()).collect()
}

pub(super) fn parameter(segment: &str) -> Option<&str> {
    segment.strip_prefix('{')?.strip_suffix('}').filter(|name| !name.contains('{'))
}

/// Returns a path without the names of its parameters, which differ between a parent and its children.
pub(super) fn shape(segments: &[&str]) -> String {
    Vec::from_iter(segments.iter().map(|it| if parameter(it).is_some() { "*" } else { it })).join("/")
}

impl<'d> Api<'d> {
    pub(super) fn of(document: &'d Json) -> Result<Self, OpenApiError> {
        let has_version = document.get("openapi").or(document.get("swagger")).is_some();
        let paths = document["paths"].as_object().filter(|_| has_version).ok_or(OpenApiError::NoApi)?;
        if paths.len() > MAX_PATHS {
            return Err(OpenApiError::TooLarge(format!("{MAX_PATHS} paths")));
        }
        let mut api = Api { document, paths: BTreeMap::new() };
        api.refuse_cycles(document)?;
        for (path, item) in paths.iter().filter(|(path, _)| path.starts_with('/')) {
            api.paths.insert(shape(&segments(path)), (path, api.resolve(item)));
        }
        Ok(api)
    }

    /// A schema may contain itself, as that of a tree does. A reference to nothing but itself is a mistake.
    fn refuse_cycles(&self, value: &'d Json) -> Result<(), OpenApiError> {
        if let Some(reference) = self.resolve(value)["$ref"].as_str() {
            return Err(OpenApiError::Cyclic(reference.to_owned()));
        }
        let fields = value.as_object().into_iter().flat_map(|fields| fields.values());
        fields.chain(items(value)).try_for_each(|inner| self.refuse_cycles(inner))
    }

    pub(super) fn resolve(&self, mut value: &'d Json) -> &'d Json {
        for _ in 0..MAX_STEPS {
            let Some(reference) = value["$ref"].as_str() else { break };
            let pointer = reference.strip_prefix('#').map(|it| it.replace("%7B", "{").replace("%7D", "}"));
            value = pointer.and_then(|pointer| self.document.pointer(&pointer)).unwrap_or(&Json::Null);
        }
        value
    }

    pub(super) fn operation_count(&self) -> usize {
        let count = |item| METHODS.iter().filter(|method| self.resolve(item).get(method).is_some()).count();
        self.document["paths"].as_object().into_iter().flat_map(|paths| paths.values()).map(count).sum()
    }

    /// Returns the path that precedes all others. The host of a server is never used.
    pub(super) fn base(&self) -> &'d str {
        let url = self.document["basePath"].as_str().or(self.document["servers"][0]["url"].as_str());
        let url = url.unwrap_or_default().rsplit("//").next().unwrap_or_default();
        url.find('/').map_or("", |start| url[start..].trim_end_matches('/'))
    }

    pub(super) fn needs_login(&self) -> bool {
        self.document
            .get("securityDefinitions")
            .or(self.document["components"].get("securitySchemes"))
            .is_some()
    }

    /// Returns the schema of an operation's body, and the field of a request that takes it.
    pub(super) fn body(&self, operation: &'d Json) -> Option<(&'static str, &'d Json)> {
        let mut parameters = items(&operation["parameters"]).iter().map(|it| self.resolve(it));
        if let Some(body) = parameters.find(|parameter| parameter["in"] == "body") {
            return Some(("json", &body["schema"]));
        }
        let body = self.resolve(&operation["requestBody"]);
        [("json", "json"), ("form", "urlencoded")]
            .into_iter()
            .find_map(|(field, kind)| Some((field, content(body, kind)?)))
    }

    /// Returns whether it needs an upload, or a parameter beside its path and its body.
    pub(super) fn needs_more(&self, operation: &'d Json) -> bool {
        let mut parameters = items(&operation["parameters"]).iter().map(|it| self.resolve(it));
        let has_upload = operation.get("requestBody").is_some() && self.body(operation).is_none();
        has_upload
            || parameters.any(|it| it["in"] == "formData" || it["in"] == "query" && it["required"] == true)
    }

    /// Returns the schema of a successful answer, or null.
    pub(super) fn answer(&self, operation: &'d Json) -> &'d Json {
        let answers = ["201", "200", "202", "2XX", "default"]
            .map(|status| self.resolve(&operation["responses"][status]));
        let schema =
            answers.into_iter().find_map(|answer| answer.get("schema").or_else(|| content(answer, "json")));
        self.resolve(schema.unwrap_or(&Json::Null))
    }

    pub(super) fn schema(&self, root: &'d Json) -> Schema<'d> {
        let mut schema = Schema::default();
        let mut open = vec![root];
        while let Some(part) = open.pop().filter(|_| schema.parts.len() < MAX_STEPS) {
            let part = self.resolve(part);
            schema.parts.push(part);
            let properties = part["properties"].as_object().into_iter().flatten();
            schema.properties.extend(properties.map(|(name, it)| (name.as_str(), it)));
            schema.required.extend(items(&part["required"]).iter().filter_map(Json::as_str));
            open.extend(items(&part["allOf"]));
            open.extend(
                items(&part["oneOf"]).iter().chain(items(&part["anyOf"])).find(|it| it["type"] != "null"),
            );
        }
        schema
    }
}

fn content<'d>(body: &'d Json, kind: &str) -> Option<&'d Json> {
    let mut kinds = body["content"].as_object()?.iter();
    kinds.find(|(name, _)| name.contains(kind) || *name == "*/*").map(|(_, media)| &media["schema"])
}
