# shellcheck shell=bash
# What ci/quick-test and ci/test share. Both read this file at the repository's root.

# shellcheck source=/dev/null
. ci/tests/tools.sh
require_rust

# The runs of tests fail on purpose, and do not belong in a job summary.
unset GITHUB_STEP_SUMMARY
# The tests start Python thousands of times, and the shim of a version manager takes longer than Python itself.
if [[ $(command -v python3) == */shims/* ]]; then
    PATH=$(dirname "$(python3 -c 'import sys; print(sys.executable)')"):$PATH
fi
# Most tests wait for servers.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) + 1))}

# The integration tests that ci/quick-test runs. The unit tests cover the other crates.
export QUICK_TARGETS="--test=canary --test=failures --test=tidy"
# The unit tests that it leaves to ci/test: two take minutes, and the others need junitparser or OpenSSH.
export LABORATORY=drivers::laboratory::
export REFERENCE_TABLE=every_workload_judges_every_reference_store
export JUNIT_TESTS=suite::output_tests::
export SSH_TESTS=ssh::user_config::

# Every call selects the whole workspace. With other packages, the features could differ, and libraries would be
# built twice.
# Tests send signals, which a process inherits as ignored from `nohup` or from a background job.
run_tests() { env --default-signal cargo test --workspace --locked --no-fail-fast --profile "$TEST_PROFILE" "$@"; }
