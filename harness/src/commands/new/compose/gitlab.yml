# Tests the Compose project in each pipeline, with Docker in Docker on a privileged runner. Set the CI/CD variables
# STORMGLASS_URL and STORMGLASS_SHA256 to the URL and the checksum of Stormglass's tarball.
# docs/ci/pipelines.md of Stormglass describes shards and the other inputs.
include:
  - local: .gitlab/stormglass.yml
    inputs:
      package: $STORMGLASS_URL
      sha256: $STORMGLASS_SHA256
      suite: @suite@
      args: --jobs 2 --retry-harness 1

.stormglass-suite:
  image: buildpack-deps:trixie-curl

stormglass-suite-shard:
  services:
    - docker:dind
  variables:
    DOCKER_HOST: tcp://docker:2375
    DOCKER_TLS_CERTDIR: ""
    TEST_DIR: @dir@
    PROJECT_DIR: @project-dir@
    PROJECT_FILES: @project-files@
  # A run neither builds nor pulls.
  before_script:
    - apt-get update
    - apt-get install -y --no-install-recommends docker-cli docker-buildx docker-compose
    - |
      (
        cd "$TEST_DIR" && cd "$PROJECT_DIR"
        if [ -n "$PROJECT_FILES" ]; then export COMPOSE_FILE="$PROJECT_FILES"; fi
        docker compose build && docker compose pull --ignore-buildable
      )
