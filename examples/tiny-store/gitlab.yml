# .gitlab-ci.yml of a project that tests itself with Stormglass.
#
# Copy Stormglass's ci/pipelines/gitlab-template.yml to .gitlab/stormglass.yml. Set the CI/CD variables STORMGLASS_URL
# and STORMGLASS_SHA256 to the URL and the checksum of its tarball. Add a pipeline schedule for new seeds every night.
include:
  - local: .gitlab/stormglass.yml
    inputs:
      package: $STORMGLASS_URL
      sha256: $STORMGLASS_SHA256
      suite: stormglass/promises.toml
      shards: 2
      args: --jobs 2 --retry-harness 1

.stormglass-suite:
  image: python:3.12-bookworm
  variables:
    # On a runner without privileges, this lets your programs run without a sandbox, where they can reach the real
    # network. Disk and packet faults need a privileged runner.
    STORMGLASS_SANDBOX: optional
