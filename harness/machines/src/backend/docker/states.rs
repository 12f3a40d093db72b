//! Lists and inspects containers, also in the states that only Podman has.
//!
//! The client library rejects a whole answer for one unknown state, so its own calls must not be used for this.

use bollard::Docker;
use bollard::errors::Error as EngineError;
use bollard::models::{
    ContainerInspectResponse, ContainerSummary, ContainerSummaryStateEnum, HealthStatusEnum,
};
use bollard::query_parameters::ListContainersOptions;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};

/// A container that has ended, and whose mounts Podman 5 has not yet released, is listed as `STOPPING`.
pub(in crate::backend) async fn list(
    docker: &Docker,
    options: ListContainersOptions,
) -> Result<Vec<ContainerSummary>, EngineError> {
    docker.list_containers(Some(options)).await.or_else(|error| read_again(error, translate_list))
}

pub(in crate::backend) async fn inspect(
    docker: &Docker,
    id: &str,
) -> Result<ContainerInspectResponse, EngineError> {
    docker.inspect_container(id, None).await.or_else(|error| read_again(error, translate_inspected))
}

fn read_again<T: DeserializeOwned>(error: EngineError, translate: fn(&mut Json)) -> Result<T, EngineError> {
    let EngineError::JsonDataError { contents, .. } = error else { return Err(error) };
    let mut answer = serde_json::from_str(&contents)?;
    translate(&mut answer);
    // `from_value` would add a second reader of these large types to the binary.
    Ok(serde_json::from_slice(&serde_json::to_vec(&answer)?)?)
}

fn translate_list(answer: &mut Json) {
    for container in answer.as_array_mut().into_iter().flatten() {
        translate_state(container.pointer_mut("/State"));
        translate_health(container.pointer_mut("/Health/Status"));
    }
}

fn translate_inspected(answer: &mut Json) {
    translate_state(answer.pointer_mut("/State/Status"));
    translate_health(answer.pointer_mut("/State/Health/Status"));
}

fn translate_state(state: Option<&mut Json>) {
    let Some(state) = state else { return };
    let known = match state.as_str() {
        Some("stopped") => Some(ContainerSummaryStateEnum::STOPPING),
        Some("configured" | "initialized") => Some(ContainerSummaryStateEnum::CREATED),
        _ => ContainerSummaryStateEnum::deserialize(&*state).ok(),
    };
    *state = json!(known);
}

/// An unknown result is no passed check.
fn translate_health(health: Option<&mut Json>) {
    let Some(health) = health.filter(|health| health.is_string()) else { return };
    let known = HealthStatusEnum::deserialize(&*health).unwrap_or(HealthStatusEnum::STARTING);
    *health = json!(known);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejected(contents: &str) -> EngineError {
        EngineError::JsonDataError { message: String::new(), contents: contents.to_owned(), column: 0 }
    }

    #[test]
    fn a_state_of_podman_hides_no_container_of_the_list() {
        use ContainerSummaryStateEnum::{CREATED, RUNNING, STOPPING};
        let answer =
            r#"[{"State":"running"},{"State":"stopped"},{"State":"initialized"},{"State":"new"},{}]"#;
        let listed: Vec<ContainerSummary> = read_again(rejected(answer), translate_list).unwrap();
        let states = Vec::from_iter(listed.iter().map(|container| container.state));
        assert_eq!(states, [Some(RUNNING), Some(STOPPING), Some(CREATED), None, None]);
    }

    #[test]
    fn a_state_of_podman_hides_no_exit_code() {
        let answer = r#"{"State":{"Status":"stopped","ExitCode":139,"Health":{"Status":"stopped"}}}"#;
        let found: ContainerInspectResponse = read_again(rejected(answer), translate_inspected).unwrap();
        let state = found.state.unwrap();
        assert_eq!(state.exit_code, Some(139));
        assert_eq!(state.health.unwrap().status, Some(HealthStatusEnum::STARTING));
    }

    #[test]
    fn an_answer_that_is_no_list_stays_an_error() {
        for answer in ["<html>", "{}", "[7]"] {
            assert!(read_again::<Vec<ContainerSummary>>(rejected(answer), translate_list).is_err());
        }
    }
}
