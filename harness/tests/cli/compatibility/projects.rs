//! The projects that `new --service` and `new --compose` wrote.

use super::{FOURTH, command, copy_of};
use crate::fixtures::version_dir;
use crate::program::{finish, skip_missing};

#[test]
fn live_a_service_runs_with_its_helper() {
    let samples = FOURTH.samples();
    if !targets::target::is_installed("redis-server") {
        return skip_missing("redis-server");
    }
    let copy = copy_of(&samples.join("service-project"));
    let cases = finish(command(&copy, "suite suite.toml --list")).with_code(0).stdout;
    assert_eq!(cases.lines().count(), 3, "{cases}");
    let _ = finish(command(&copy, "suite hunt.toml --list")).with_code(0);
    // A job that the helper failed to report would count as lost.
    let line = "run target.toml -t 1s -r 40 --min-operations 40 -f none --op-timeout 30s";
    let _ = finish(command(&copy, line)).with_code(0);
}

#[test]
fn the_files_of_a_compose_project_load() {
    let samples = FOURTH.samples();
    let Some(compose) = version_dir("compose") else { return skip_missing("docker-compose") };
    let copy = copy_of(&samples.join("compose-project"));
    for (file, count) in [("suite.toml", 2), ("hunt.toml", 1)] {
        let mut list = command(copy.path().join("tests"), &format!("suite {file} --list"));
        list.env("PATH", compose.join("bin"));
        list.env("DOCKER_HOST", format!("unix://{}/absent.sock", copy.path().display()));
        let cases = finish(list).with_code(0).stdout;
        assert_eq!(cases.lines().count(), count, "{cases}");
    }
}
