# Runs the suite, and at night a hunt. Set the repository variables STORMGLASS_URL and STORMGLASS_SHA256 to the URL and
# the checksum of Stormglass's tarball.
# docs/ci/pipelines.md of Stormglass describes shards and the other inputs.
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
  suite:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      # Also install or build your server and its driver here, because a sandbox has no network.
      - name: Install the client's language
        working-directory: @dir@
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends @install@
      - uses: ./.github/actions/stormglass
        env:
          # Your programs run without a sandbox, and can reach the real network. Remove this for disk and packet
          # faults; the action then allows namespaces with sudo.
          STORMGLASS_SANDBOX: optional
        with:
          package: ${{ vars.STORMGLASS_URL }}
          sha256: ${{ vars.STORMGLASS_SHA256 }}
          suite: @suite@
          args: --jobs 2 --retry-harness 1
          timeout: 20m
      - uses: ./.github/actions/stormglass
        if: ${{ !cancelled() && github.event_name == 'schedule' }}
        with:
          package: ${{ vars.STORMGLASS_URL }}
          sha256: ${{ vars.STORMGLASS_SHA256 }}
          name: hunt
          suite: @hunt@
          timeout: 15m
