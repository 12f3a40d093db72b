# Runs the suite, and in scheduled pipelines a hunt. Set the CI/CD variables STORMGLASS_URL and
# STORMGLASS_SHA256 to the URL and the checksum of Stormglass's tarball.
# docs/ci/pipelines.md of Stormglass describes shards and the other inputs.
include:
  - local: .gitlab/stormglass.yml
    inputs:
      package: $STORMGLASS_URL
      sha256: $STORMGLASS_SHA256
      suite: @suite@
      args: --jobs 2 --retry-harness 1
  - local: .gitlab/stormglass.yml
    inputs:
      package: $STORMGLASS_URL
      sha256: $STORMGLASS_SHA256
      name: hunt
      suite: @hunt@

.stormglass-suite:
  image: buildpack-deps:bookworm-curl

.stormglass-hunt:
  image: buildpack-deps:bookworm-curl
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"

stormglass-suite-shard: &shard
  variables:
    CLIENT_DIR: @dir@
    # On a runner without privileges, this lets your programs run without a sandbox, where they can reach the real
    # network. Disk and packet faults need a privileged runner.
    STORMGLASS_SANDBOX: optional
  # Also install or build your server and its driver here, because a sandbox has no network.
  before_script:
    - apt-get update
    - (cd "$CLIENT_DIR" && apt-get install -y --no-install-recommends @install@)

stormglass-hunt-shard: *shard
