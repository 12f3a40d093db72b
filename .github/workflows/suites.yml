# Every push runs the smoke suite, and every night four machines share the nightly suite.
name: suites

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

env:
  SUITE: ${{ github.event_name == 'schedule' && 'nightly' || 'smoke' }}

jobs:
  package:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: ci/package dist
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: dist
          retention-days: 14

  shard:
    needs: package
    runs-on: ubuntu-24.04
    # The suites use Debian's packages, and only the nightly one has faults that need privileges.
    container:
      image: rust:1.100-bookworm
      options: ${{ github.event_name == 'schedule' && '--init --privileged' || '--init' }}
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(github.event_name == 'schedule' && '["1/4", "2/4", "3/4", "4/4"]' || '["1/1"]') }}
    steps:
      - uses: actions/checkout@v7
      - run: ci/setup.sh
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: dist
      - uses: ./ci/pipelines/action
        with:
          command: shard
          name: ${{ env.SUITE }}
          package: dist
          suite: ci/suites/${{ env.SUITE }}.toml
          shard: ${{ matrix.shard }}
          args: --jobs 2 --retry-harness 1 --budget 80m
          timeout: 100m

  merge:
    needs: shard
    if: always()
    runs-on: ubuntu-24.04
    # The shards' image, because jobs share a cache only if they have the same compression tools.
    container: rust:1.100-bookworm
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: dist
      - uses: ./ci/pipelines/action
        # After a failed build, the action records that no attempt was lost.
        if: always()
        with:
          command: merge
          name: ${{ env.SUITE }}
          package: dist
