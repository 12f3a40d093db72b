# GitLab CI for this repository. Include it, or copy it to .gitlab-ci.yml.
#
# Every push runs the smoke suite, and a schedule runs the nightly suite in four shards. Only the nightly suite needs
# a privileged runner, for its disk and packet faults (see docs/ci/hosts.md).
include:
  - local: ci/pipelines/gitlab-template.yml
    inputs:
      name: smoke
      package: dist
      suite: ci/suites/smoke.toml
      args: --jobs 2 --retry-harness 1
  - local: ci/pipelines/gitlab-template.yml
    inputs:
      name: nightly
      package: dist
      suite: ci/suites/nightly.toml
      shards: 4
      args: --jobs 2 --retry-harness 1 --budget 80m
      timeout: 110m
      job-timeout: 2h

package:
  stage: build
  image: rust:1.100-bookworm
  timeout: 45 minutes
  rules:
    - when: on_success
  cache:
    key: cargo
    paths: [target/]
  script:
    - ci/package dist
  artifacts:
    expire_in: 1 week
    paths: [dist/]

.stormglass-smoke:
  image: rust:1.100-bookworm
  rules:
    - if: $CI_PIPELINE_SOURCE != "schedule"

stormglass-smoke-shard:
  before_script: [ci/setup.sh]

.stormglass-nightly:
  image: rust:1.100-bookworm
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"

stormglass-nightly-shard:
  before_script: [ci/setup.sh]
