//! Collects the [`Context`] of a run from the machine, the CI system and the suite that started it.
//!
//! For the frequency, a single run reads the 100 newest runs in its directory, and counts those with the same
//! arguments, commit and Stormglass version. Other seeds count only if no other run has its seed, and uncommitted
//! changes are not detected. A run of a suite counts the earlier runs of its case in the same `suite` process.

use std::path::Path;

use results::context::{Context, Frequency, Pipeline, SuiteCase, Tally};
use results::internal::StoredPlan;
use results::run_results::RunResults;
use results::suite::SuiteRun;
use results::text::{shorten, visible};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The variable in which a suite passes [`FromSuite`] to a run, as JSON.
pub(crate) const SUITE_VARIABLE: &str = "STORMGLASS_SUITE_RUN";
/// Longer names are shortened.
pub(crate) const MAX_NAME_CHARS: usize = 1000;

/// What only the suite knows about a run.
#[derive(Serialize, Deserialize)]
pub(crate) struct FromSuite {
    pub(crate) case: SuiteCase,
    /// The finished runs of the case, including those whose files were deleted.
    pub(crate) earlier: Tally,
}

pub(crate) fn from_suite() -> Option<FromSuite> {
    serde_json::from_str(&std::env::var(SUITE_VARIABLE).ok()?).ok()
}

/// The variables of a CI system. No others are read, so that no secret is recorded.
struct System {
    name: &'static str,
    markers: &'static [&'static str],
    job: &'static str,
    number: &'static str,
    /// The parts of the address. Those without a slash are variables.
    url: &'static [&'static str],
    commit: &'static str,
    /// The first one that is set has the branch.
    branch: &'static [&'static str],
}

const SYSTEMS: [System; 5] = [
    System {
        name: "GitHub Actions",
        markers: &["GITHUB_ACTIONS"],
        job: "GITHUB_WORKFLOW",
        number: "GITHUB_RUN_NUMBER",
        url: &["GITHUB_SERVER_URL", "/", "GITHUB_REPOSITORY", "/actions/runs/", "GITHUB_RUN_ID"],
        commit: "GITHUB_SHA",
        branch: &["GITHUB_HEAD_REF", "GITHUB_REF_NAME"],
    },
    System {
        name: "GitLab CI",
        markers: &["GITLAB_CI"],
        job: "CI_JOB_NAME",
        number: "CI_JOB_ID",
        url: &["CI_JOB_URL"],
        commit: "CI_COMMIT_SHA",
        branch: &["CI_COMMIT_REF_NAME"],
    },
    System {
        name: "Buildkite",
        markers: &["BUILDKITE"],
        job: "BUILDKITE_PIPELINE_SLUG",
        number: "BUILDKITE_BUILD_NUMBER",
        url: &["BUILDKITE_BUILD_URL"],
        commit: "BUILDKITE_COMMIT",
        branch: &["BUILDKITE_BRANCH"],
    },
    System {
        name: "CircleCI",
        markers: &["CIRCLECI"],
        job: "CIRCLE_JOB",
        number: "CIRCLE_BUILD_NUM",
        url: &["CIRCLE_BUILD_URL"],
        commit: "CIRCLE_SHA1",
        branch: &["CIRCLE_BRANCH", "CIRCLE_TAG"],
    },
    System {
        name: "Jenkins",
        markers: &["JENKINS_HOME", "JENKINS_URL"],
        job: "JOB_NAME",
        number: "BUILD_NUMBER",
        url: &["BUILD_URL"],
        commit: "GIT_COMMIT",
        branch: &["CHANGE_BRANCH", "BRANCH_NAME", "GIT_BRANCH"],
    },
];

/// Returns the context of this process.
pub(crate) fn collect() -> Context {
    let mut context = Context::of(&json!({"git": machines::host_info::git()}));
    context.host = nix::unistd::gethostname().ok().and_then(|name| name.into_string().ok());
    context.suite = from_suite().map(|suite| suite.case);
    add_pipeline(&mut context, &|name| std::env::var(name).ok());
    context
}

fn add_pipeline(context: &mut Context, environment: &dyn Fn(&str) -> Option<String>) {
    let get = |name: &str| environment(name).filter(|value| !value.is_empty());
    let text = |name: &str| Some(visible(&shorten(&get(name)?, MAX_NAME_CHARS)).into_owned());
    let has_any = |names: &[&str]| names.iter().any(|name| get(name).is_some());
    // Users of the Jenkins CLI also set its marker, but have no build.
    let is_running = |system: &&System| has_any(system.markers) && has_any(&[system.number, system.commit]);
    let Some(system) = SYSTEMS.iter().find(is_running) else { return };
    let number = text(system.number).map(|number| format!(" #{number}")).unwrap_or_default();
    let name = text(system.job).unwrap_or_else(|| "build".to_owned()) + &number;
    let url: Option<String> = system
        .url
        .iter()
        .map(|&part| if part.contains('/') { Some(part.to_owned()) } else { get(part) })
        .collect();
    context.pipeline = Some(Pipeline::new(system.name.to_owned(), name, url.as_deref()));

    // Buildkite can give `HEAD`.
    let commit = text(system.commit).filter(|commit| commit.bytes().all(|byte| byte.is_ascii_hexdigit()));
    // A job can check out another commit than the one that triggered it.
    if context.commit.is_none() || context.commit == commit {
        context.commit = commit;
        context.branch = system.branch.iter().find_map(|name| text(name)).or(context.branch.take());
    }
}

/// Adds to the plan how often the command showed the run's violation. Returns whether that is known.
pub(crate) fn add_frequency(results: &mut RunResults, dir: &Path) -> bool {
    let anomalies = SuiteRun::from(&*results).anomalies;
    let leading = results.headline.as_ref().map(|it| &it.anomaly).filter(|name| anomalies.contains(name));
    let frequency = leading.or(anomalies.first()).and_then(|anomaly| match from_suite() {
        Some(suite) => Frequency::in_suite(anomaly, &suite.earlier),
        None => Frequency::among_stored(anomaly, &results.plan, dir),
    });
    let is_known = frequency.is_some();
    StoredPlan::edit(&mut results.plan, |plan| plan.context.get_or_insert_default().frequency = frequency);
    is_known
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detect(checkout: Option<&str>, variables: &str) -> String {
        let mut context = Context::of(&json!({"git": {"commit": checkout}}));
        add_pipeline(&mut context, &|name| {
            variables.split(' ').find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
        });
        let pipeline = context.pipeline.into_iter().flat_map(|it| [Some(it.system), Some(it.name), it.url]);
        pipeline.chain([context.commit, context.branch]).flatten().collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn reads_the_variables_of_each_ci_system() {
        for (variables, expected) in [
            (
                "GITHUB_ACTIONS=true GITHUB_WORKFLOW=night GITHUB_RUN_NUMBER=4 GITHUB_SERVER_URL=https://g.example \
                 GITHUB_REPOSITORY=a/b GITHUB_RUN_ID=99 GITHUB_SHA=abc GITHUB_HEAD_REF= GITHUB_REF_NAME=main",
                "GitHub Actions, night #4, https://g.example/a/b/actions/runs/99, abc, main",
            ),
            (
                "GITLAB_CI=true CI_JOB_NAME=night CI_JOB_ID=4 CI_JOB_URL=https://g.example/4 CI_COMMIT_SHA=abc",
                "GitLab CI, night #4, https://g.example/4, abc",
            ),
            ("BUILDKITE=true BUILDKITE_BUILD_NUMBER=4 BUILDKITE_COMMIT=HEAD", "Buildkite, build #4"),
            ("CIRCLECI=true CIRCLE_JOB=night CIRCLE_SHA1=abc CIRCLE_TAG=v1", "CircleCI, night, abc, v1"),
            (
                "JENKINS_URL=x JOB_NAME=a/b BUILD_NUMBER=4 BUILD_URL=http://bot:secret@j.example/4/",
                "Jenkins, a/b #4, http://j.example/4/",
            ),
            ("JENKINS_URL=x", ""),
        ] {
            assert_eq!(detect(None, variables), expected);
        }
    }

    #[test]
    fn the_checkout_wins_over_the_trigger() {
        let variables = "CIRCLECI=true CIRCLE_SHA1=abc CIRCLE_BRANCH=main";
        assert_eq!(detect(Some("def"), variables), "CircleCI, build, def");
        assert_eq!(detect(Some("abc"), variables), "CircleCI, build, abc, main");
    }
}
