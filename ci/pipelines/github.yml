# GitHub Actions. Copy it to .github/workflows/stormglass.yml.
#
# Every push runs the smoke suite. Every night, four machines share the nightly suite and a fifth merges their results.
# The summary appears on the workflow's page. A harness failure is retried once; a violation is never retried.
name: stormglass

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

jobs:
  smoke:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    # The suites use Debian's packages, and the sandbox needs a privileged container.
    container:
      image: rust:1.95-bookworm
      options: --privileged
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: ci/setup.sh
      - run: cargo build --release --locked
      - run: target/release/stormglass suite ci/suites/smoke.toml --jobs 2 --retry-harness 1
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: smoke
          # Usually small: only runs with an unexpected result are kept.
          path: runs/suite-smoke
          retention-days: 14

  build:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: cargo build --release --locked
      - uses: actions/upload-artifact@v7
        with:
          name: program
          path: target/release/stormglass

  night:
    needs: build
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      options: --privileged
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v7
      - run: ci/setup.sh
      - uses: actions/download-artifact@v8
        with:
          name: program
      - run: chmod +x stormglass && ./stormglass suite ci/suites/nightly.toml --shard ${{ matrix.shard }}/4 --jobs 2 --retry-harness 1 --budget 80m
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: night-${{ matrix.shard }}
          path: runs/suite-nightly

  merge:
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    needs: [build, night]
    runs-on: ubuntu-24.04
    steps:
      # One directory per artifact: program/, night-1/, night-2/ and so on.
      - uses: actions/download-artifact@v8
      - run: chmod +x program/stormglass && program/stormglass merge night-* --out night
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: night
          path: night
