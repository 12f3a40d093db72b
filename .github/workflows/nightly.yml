# Every night, each stage of ci/nightly runs in a job of its own. The jobs share one release build of the program.
name: nightly

on:
  schedule:
    - cron: "47 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        shell: bash
        run: |
          stages=$(ci/nightly --list | cut -d ' ' -f 1 | jq --raw-input --null-input --compact-output '[inputs]')
          echo "stages=$stages" >>"$GITHUB_OUTPUT"

  program:
    runs-on: ubuntu-24.04
    # The image of the stages, because the program links to its C library.
    container: rust:1.100-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: cargo build --release --locked
      - uses: actions/upload-artifact@v7
        with:
          name: program
          path: target/release/stormglass
          if-no-files-found: error
          retention-days: 7

  stage:
    needs: [list, program]
    runs-on: ubuntu-24.04
    # The tests use Debian's packages, and their namespaces need a privileged container.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    # Above the time limit of ci/nightly, so that it prints its table.
    timeout-minutes: 130
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
        images: [stand-ins]
        # Only here can the tests reach a registry. These stages run a second time, on the public images.
        include:
          - { stage: stand-ins, images: public }
          - { stage: containers, images: public }
          - { stage: kubernetes-applications, images: public }
    env:
      STORMGLASS_REAL_IMAGES: ${{ matrix.images == 'public' && 1 || 0 }}
      CARGO_INCREMENTAL: 0
      STAGE: ${{ matrix.stage }}
    steps:
      - uses: actions/checkout@v7
        with:
          # Some stages compare with the commit of the last release.
          fetch-depth: 0
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      # ci/servers installs most server versions and the engines with it.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # A test builds a project offline.
      - run: cargo fetch --locked
      - uses: actions/download-artifact@v8
        with:
          name: program
          path: target/nightly
      # An artifact does not keep its permissions.
      - run: chmod +x target/nightly/stormglass
      # The engines of the tests have no network, so the runner's engine pulls. Debian 12's client is too old for it.
      - if: matrix.images == 'public'
        run: |
          ci/setup.sh
          ci/servers docker-newest
          ci/servers --stand-ins
          PATH="$PWD/target/servers/docker-newest/bin:$PATH" ci/stand-ins --prepare
      - run: ci/nightly --program target/nightly/stormglass "$STAGE"
