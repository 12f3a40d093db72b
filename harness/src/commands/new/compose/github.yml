# Tests the Compose project on each pull request, and hunts at night. Set the repository variables STORMGLASS_URL and
# STORMGLASS_SHA256 to the URL and the checksum of Stormglass's tarball.
# docs/ci/pipelines.md of Stormglass describes shards and the other inputs.
name: stormglass

on:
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
    env:
      # Containers need no sandbox, so the action need not allow namespaces with sudo.
      STORMGLASS_SANDBOX: optional
    steps:
      - uses: actions/checkout@v7
      # A run neither builds nor pulls.
      - name: Get the images
        working-directory: @dir@
        env:
          PROJECT_DIR: @project-dir@
          PROJECT_FILES: @project-files@
        run: |
          cd "$PROJECT_DIR"
          if [ -n "$PROJECT_FILES" ]; then export COMPOSE_FILE="$PROJECT_FILES"; fi
          docker compose build
          docker compose pull --ignore-buildable
      - uses: ./.github/actions/stormglass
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
