# .github/workflows/stormglass.yml of a project that tests itself with Stormglass.
#
# Copy Stormglass's ci/pipelines/action to .github/actions/stormglass. Set the repository variables STORMGLASS_URL and
# STORMGLASS_SHA256 to the URL and the checksum of its tarball.
name: stormglass

on:
  push:
  pull_request:
  workflow_dispatch:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

jobs:
  shard:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        shard: [1/2, 2/2]
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/stormglass
        env:
          # Your programs run without a sandbox, and can reach the real network. Remove this for disk and packet
          # faults; the action then allows namespaces with sudo.
          STORMGLASS_SANDBOX: optional
        with:
          command: shard
          package: ${{ vars.STORMGLASS_URL }}
          sha256: ${{ vars.STORMGLASS_SHA256 }}
          suite: stormglass/promises.toml
          shard: ${{ matrix.shard }}
          args: --jobs 2 --retry-harness 1
          timeout: 10m

  merge:
    needs: shard
    # GitHub accepts a skipped job as a required check, so this job must also run after a failure.
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/stormglass
        with:
          command: merge
          package: ${{ vars.STORMGLASS_URL }}
          sha256: ${{ vars.STORMGLASS_SHA256 }}
      # If two suites share a `name`, one's shards fail, but its merge could pass on the other's results.
      - name: Require that all shards passed
        if: needs.shard.result != 'success'
        run: exit 1
