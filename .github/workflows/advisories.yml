# Checks Cargo.lock against RustSec's security advisories. deny.toml lists each exception with its reason.
# An advisory can appear without any commit. So this also runs every night, and is apart from the tests of a change.
name: advisories

on:
  push:
    branches: [main]
    paths: [Cargo.lock, deny.toml, .github/workflows/advisories.yml]
  pull_request:
    paths: [Cargo.lock, deny.toml, .github/workflows/advisories.yml]
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - run: cargo install --locked cargo-deny@0.22.3
      # An exception that no longer applies fails too, so that it gets removed.
      - run: cargo deny --locked --workspace --all-features check --deny advisory-not-detected advisories
