//! Two requests of a target file for containers, which a person can send with curl.

use std::path::Path;

use checkers::Value;
use workloads::internal::Field;

use crate::clients::web::HttpRequest;
use crate::file::{FileTarget, read_file};
use crate::types::TargetOptions;

/// A write, and the read that shows it.
pub struct SampleRequests {
    /// The port of the service.
    pub port: u16,
    /// Stores [`SampleRequests::VALUE`].
    pub write: HttpRequest,
    /// Its answer has that value.
    pub read: HttpRequest,
}

impl SampleRequests {
    /// It is unlikely to be in an answer by chance.
    pub const VALUE: i64 = 7001;

    /// Returns `None` unless the file has HTTP requests and a literal port. The requests can hold secrets.
    pub fn of(file: &Path, options: &TargetOptions) -> Option<Self> {
        let (text, base_dir) = read_file(file).ok()?;
        let target = FileTarget::of_containers(&Field::from_toml(file, &text).ok()?, &text, base_dir).ok()?;
        let client = &target.definition.client;
        let port = client.address.text.rsplit_once(':')?.1.parse().ok()?;
        let scope = target.placeholder_scope(options).ok()?;
        let [write, read] = client
            .http()?
            .write_and_read(&Value::Int(Self::VALUE), &client.surroundings(&target.templates, &scope))?;
        Some(SampleRequests { port, write, read })
    }
}
