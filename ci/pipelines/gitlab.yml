# GitLab CI. Include it, or copy it to .gitlab-ci.yml.
#
# Merge requests show the cases from the JUnit file. The sandbox needs namespaces: a privileged runner,
# or one whose containers may create user namespaces (see docs/troubleshooting.md).
stages: [test, merge]

.stormglass:
  image: rust:1.95-bookworm
  stage: test
  cache:
    key: cargo
    paths: [target/]
  before_script:
    - ci/setup.sh
    - cargo build --release --locked

smoke:
  extends: .stormglass
  timeout: 45 minutes
  rules:
    - if: $CI_PIPELINE_SOURCE != "schedule"
  script:
    - target/release/stormglass suite ci/suites/smoke.toml --jobs 2 --retry-harness 1
  artifacts:
    when: always
    expire_in: 2 weeks
    paths: [runs/suite-smoke/]
    reports:
      junit: runs/suite-smoke/junit.xml

night:
  extends: .stormglass
  timeout: 2 hours
  parallel: 4
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  script:
    - target/release/stormglass suite ci/suites/nightly.toml --shard "$CI_NODE_INDEX/$CI_NODE_TOTAL" --jobs 2 --retry-harness 1 --budget 80m --out "shard-$CI_NODE_INDEX"
  artifacts:
    when: always
    paths: ["shard-*/suite-nightly/"]

night-merged:
  extends: .stormglass
  stage: merge
  needs: [night]
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
      when: always
  script:
    - target/release/stormglass merge shard-*/suite-nightly --out night
  artifacts:
    when: always
    paths: [night/]
    reports:
      junit: night/junit.xml
