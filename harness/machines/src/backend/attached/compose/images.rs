//! The images that a copy needs, and where the missing ones come from.

use bollard::Docker;

use super::{Allowance, Project, entries};
use crate::backend::attached::{AttachError, Options};
use crate::backend::docker::{DockerError, image};
use crate::backend::kubectl::{list, text};

impl Project {
    /// Returns the image of a service. Compose names one that it builds after the user's project.
    pub(super) fn image_of(&self, service: &str) -> String {
        let named = self.resolved["services"][service]["image"].as_str();
        named.map_or_else(|| format!("{}-{service}", text(&self.resolved["name"])), str::to_owned)
    }

    /// Returns the service that builds the image of this one. Workers often use the image of the application.
    pub(super) fn builder_of<'a>(&'a self, service: &'a str) -> Option<&'a str> {
        let services = &self.resolved["services"];
        if !services[service]["build"].is_null() {
            return Some(service);
        }
        let wanted = self.image_of(service);
        let is_wanted = |image: &str| image.trim_end_matches(":latest") == wanted.trim_end_matches(":latest");
        let mut builders = entries(services).filter(|(_, other)| !other["build"].is_null());
        let found = builders.find(|(name, other)| {
            is_wanted(&self.image_of(name))
                || list(&other["build"]["tags"]).iter().any(|tag| is_wanted(text(tag)))
        });
        found.map(|(name, _)| name.as_str())
    }

    /// Returns the services of a run whose images the engine lacks.
    pub(super) async fn without_images<'a>(
        &self,
        docker: &Docker,
        options: &'a Options,
    ) -> Result<Vec<&'a str>, AttachError> {
        let mut lacking = Vec::new();
        for service in &options.services {
            match image::require(docker, &self.image_of(service)).await {
                Err(DockerError::NoImage(_)) => lacking.push(service.as_str()),
                found => found?,
            }
        }
        Ok(lacking)
    }

    /// Describes each missing image that the run may not get, with the remedy.
    pub(super) async fn unavailable_images(
        &self,
        docker: &Docker,
        options: &Options,
    ) -> Result<Vec<MissingImage>, AttachError> {
        let lacking = self.without_images(docker, options).await?.into_iter().map(|service| MissingImage {
            image: self.image_of(service),
            service: service.to_owned(),
            source: if self.builder_of(service).is_some() { Allowance::Build } else { Allowance::Pull },
        });
        Ok(lacking.filter(|missing| !options.allowed.contains(&missing.source)).collect())
    }

    /// Words the refusal of a run.
    pub(super) fn image_refusal(&self, missing: &MissingImage) -> AttachError {
        let MissingImage { image, service, source } = missing;
        AttachError::Refused(format!(
            "the engine has no image `{image}` for the service `{service}`; run `{}`. {}",
            self.location.typed_command(&source.name()),
            source.offer()
        ))
    }
}

/// An image that the engine lacks.
pub(super) struct MissingImage {
    pub(super) image: String,
    service: String,
    /// `Build` or `Pull`.
    source: Allowance,
}
