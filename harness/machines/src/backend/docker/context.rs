//! Finds the engine that the `docker` command would use.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use serde_json::Value as Json;
use sha2::{Digest, Sha256};

const DEFAULT_CONTEXT: &str = "default";
pub(super) const DEFAULT_HOST: &str = "unix:///var/run/docker.sock";

/// The address of the engine, or why the user's context gives none that works here.
type Choice = Result<String, String>;

/// Returns the same engine for the life of the process, so that a run cleans up where it has begun.
pub fn engine_address() -> Choice {
    static CHOSEN: OnceLock<Choice> = OnceLock::new();
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let chosen = CHOSEN.get_or_init(|| {
        if let Some(host) = variable("DOCKER_HOST") {
            return Ok(host);
        }
        let of_user = || Path::new(&variable("HOME").unwrap_or_default()).join(".docker");
        let config = variable("DOCKER_CONFIG").map_or_else(of_user, PathBuf::from);
        of_context(&config, variable("DOCKER_CONTEXT"))
    });
    chosen.clone()
}

fn read(path: &Path) -> Json {
    serde_json::from_slice(&std::fs::read(path).unwrap_or_default()).unwrap_or_default()
}

/// `config` is the directory of the client's settings.
fn of_context(config: &Path, named: Option<String>) -> Choice {
    let current = || read(&config.join("config.json"))["currentContext"].as_str().map(str::to_owned);
    let Some(name) = named.or_else(current).filter(|name| !name.is_empty() && name != DEFAULT_CONTEXT) else {
        return Ok(DEFAULT_HOST.to_owned());
    };
    let id = data_encoding::HEXLOWER.encode(&Sha256::digest(&name));
    let context = read(&config.join("contexts/meta").join(&id).join("meta.json"));
    // The default engine would be the wrong one.
    let Some(host) = context["Endpoints"]["docker"]["Host"].as_str() else {
        return Err(format!(
            "the Docker context `{name}` does not exist; `docker context ls` lists the others"
        ));
    };
    let has_certificates = config.join("contexts/tls").join(&id).join("docker").exists();
    if host.starts_with("unix://") || host.starts_with("tcp://") && !has_certificates {
        return Ok(host.to_owned());
    }
    Err(format!(
        "the Docker context `{name}` leads to {host}, but SSH and TLS are not supported; run stormglass on the \
         engine's machine, or set DOCKER_CONTEXT=default to use the engine of this one"
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_variable_outranks_the_current_context_and_an_unusable_one_is_never_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path();
        assert_eq!(of_context(config, None).unwrap(), DEFAULT_HOST);
        for (name, host) in [("rootless", "unix:///run/user/7/docker.sock"), ("far", "ssh://far.invalid")] {
            let meta =
                config.join("contexts/meta").join(data_encoding::HEXLOWER.encode(&Sha256::digest(name)));
            fs::create_dir_all(&meta).unwrap();
            let context = serde_json::json!({"Name": name, "Endpoints": {"docker": {"Host": host}}});
            fs::write(meta.join("meta.json"), context.to_string()).unwrap();
        }
        fs::write(config.join("config.json"), r#"{"currentContext": "rootless"}"#).unwrap();
        let named = |name: &str| of_context(config, Some(name.to_owned()));
        assert_eq!(of_context(config, None).unwrap(), "unix:///run/user/7/docker.sock");
        assert_eq!(named("default").unwrap(), DEFAULT_HOST);
        assert!(named("far").unwrap_err().contains("leads to ssh://far.invalid"));
        assert!(named("gone").unwrap_err().contains("does not exist"));
    }
}
