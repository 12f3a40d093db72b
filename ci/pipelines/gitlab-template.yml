# Runs a Stormglass suite in shards and merges the results of every attempt. See docs/ci/pipelines.md.
# Set the image, tags and rules of all three jobs in the hidden job `.stormglass-NAME`.
spec:
  inputs:
    package:
      description: The URL or path of the Stormglass tarball, or a directory that contains it. Variables are expanded.
    sha256:
      description: The tarball's checksum. Optional for a local file with SHA256SUMS beside it. Variables are expanded.
      default: ""
    suite:
      description: The suite file.
    shards:
      description: The number of parallel jobs.
      type: number
      default: 1
    args:
      description: More arguments of `stormglass suite`. Quotes group words, and nothing is expanded.
      default: ""
    seed:
      description: "`campaign`, `fixed` or a base seed. `auto` is `campaign` on a schedule and `fixed` otherwise."
      default: auto
    timeout:
      description: Stops the shard after this time.
      regex: ^[0-9]+[smh]$
      default: 50m
    job-timeout:
      description: The timeout of a shard's job. Keep it 10 minutes above `timeout`, to store the results.
      default: 1h
    name:
      description: Distinguishes the suites of a repository.
      regex: ^[a-z0-9][a-z0-9-]{0,29}$
      default: suite
    stage:
      description: The stage of the jobs.
      default: test
    lost-attempts:
      description: What to do if the results of an earlier attempt are lost.
      options: [fail, warn]
      default: fail
---
# Inputs reach the shell only as variables.
.stormglass-$[[ inputs.name ]]:
  stage: $[[ inputs.stage ]]
  variables:
    STORMGLASS_CI_NAME: $[[ inputs.name ]]
    STORMGLASS_CI_SHARDS: $[[ inputs.shards ]]
    STORMGLASS_CI_STEPS: stormglass-ci/$[[ inputs.name ]]/package/share/stormglass/action/gitlab.sh

stormglass-$[[ inputs.name ]]-install:
  extends: .stormglass-$[[ inputs.name ]]
  variables:
    STORMGLASS_CI_PACKAGE: $[[ inputs.package ]]
    STORMGLASS_CI_SHA256: $[[ inputs.sha256 ]]
  cache:
    key: stormglass-$[[ inputs.name ]]-$CI_PIPELINE_SOURCE-$CI_COMMIT_REF_SLUG
    paths: ["stormglass-ci/$[[ inputs.name ]]/previous"]
    policy: pull
  script:
    # action/github.sh has the same rules.
    - |
      fail() { echo "stormglass: $1" >&2; exit "${2:-254}"; }
      for tool in bash curl; do command -v $tool >/dev/null || fail "$tool is missing; use an image that has it"; done
      work=$CI_PROJECT_DIR/stormglass-ci/$STORMGLASS_CI_NAME
      package=$STORMGLASS_CI_PACKAGE
      expected=$(printf %s "${STORMGLASS_CI_SHA256#sha256:}" | tr A-F a-f | tr -d '[:space:]')
      rm -rf "$work/package"
      mkdir -p "$work/package"
      case $package in http://* | https://*)
        [ -n "$expected" ] || fail "a package URL needs a checksum; set sha256 to the tarball's entry in SHA256SUMS"
        case $package in "$CI_API_V4_URL"/*) echo "JOB-TOKEN: $CI_JOB_TOKEN" ;; esac |
          curl --fail --silent --show-error --location --globoff --retry 3 --max-time 300 --header @- \
            --output "$work/download" "$package" || fail "cannot download the package; check its URL" 255
        package=$work/download
      esac
      if [ -d "$package" ]; then
        set -- "$package"/stormglass-*-"$(uname -m)"-linux.tar.gz
        [ $# -eq 1 ] || fail "'$package' has $# tarballs for $(uname -m); set package to one file"
        package=$1
      fi
      [ -f "$package" ] || fail "cannot find the package '$package'; set package to the URL or path of the tarball"
      actual=$(sha256sum <"$package" | cut -c -64)
      if [ -n "$expected" ]; then
        [ "$actual" = "$expected" ] || fail "the package has the checksum $actual; check package and sha256"
      else
        grep -qsiw "$actual" -- "$(dirname -- "$package")/SHA256SUMS" ||
          fail "no SHA256SUMS beside the package has its checksum $actual; check the package, or set sha256"
      fi
      { tar -xz --strip-components=1 --no-same-owner -C "$work/package" <"$package" &&
        "$work/package/bin/stormglass" --version && [ -f "$CI_PROJECT_DIR/$STORMGLASS_CI_STEPS" ]; } ||
        fail "cannot run the package; use stormglass-VERSION-$(uname -m)-linux.tar.gz of this template's version"
    - bash "$CI_PROJECT_DIR/$STORMGLASS_CI_STEPS" prepare
  artifacts:
    expire_in: 1 week
    paths:
      - stormglass-ci/$[[ inputs.name ]]/package/bin
      - stormglass-ci/$[[ inputs.name ]]/package/share/stormglass
      - stormglass-ci/$[[ inputs.name ]]/previous

stormglass-$[[ inputs.name ]]-shard:
  extends: .stormglass-$[[ inputs.name ]]
  needs: ["stormglass-$[[ inputs.name ]]-install"]
  parallel: $[[ inputs.shards ]]
  timeout: $[[ inputs.job-timeout ]]
  variables:
    # After the job's own timeout, GitLab runs no after_script and uploads nothing.
    RUNNER_SCRIPT_TIMEOUT: $[[ inputs.timeout ]]
    STORMGLASS_CI_SEED: $[[ inputs.seed ]]
    STORMGLASS_CI_SUITE:
      value: $[[ inputs.suite ]]
      expand: false
    STORMGLASS_CI_ARGS:
      value: $[[ inputs.args ]]
      expand: false
  script:
    - bash "$CI_PROJECT_DIR/$STORMGLASS_CI_STEPS" run
  # Stores the results if the script was killed.
  after_script:
    - bash "$CI_PROJECT_DIR/$STORMGLASS_CI_STEPS" archive
  # A second copy, in case the registry refuses the first.
  artifacts:
    when: on_failure
    paths: ["stormglass-ci/$[[ inputs.name ]]/upload"]

stormglass-$[[ inputs.name ]]-merge:
  extends: .stormglass-$[[ inputs.name ]]
  needs:
    - stormglass-$[[ inputs.name ]]-install
    - job: stormglass-$[[ inputs.name ]]-shard
      artifacts: false
  when: always
  variables:
    STORMGLASS_CI_LOST_ATTEMPTS: $[[ inputs.lost-attempts ]]
  cache:
    key: stormglass-$[[ inputs.name ]]-$CI_PIPELINE_SOURCE-$CI_COMMIT_REF_SLUG
    paths: ["stormglass-ci/$[[ inputs.name ]]/previous"]
    policy: push
    when: always
  script:
    - bash "$CI_PROJECT_DIR/$STORMGLASS_CI_STEPS" merge
  artifacts:
    when: always
    expose_as: Stormglass $[[ inputs.name ]]
    paths: ["stormglass-ci/$[[ inputs.name ]]/results/"]
    reports:
      junit: stormglass-ci/$[[ inputs.name ]]/results/junit.xml
