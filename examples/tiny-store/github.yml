# .github/workflows/stormglass.yml of a project that tests itself with Stormglass. The variable STORMGLASS_URL is the
# download URL of the `stormglass` binary that `cargo build --release` builds.
name: stormglass

on: [push, pull_request]

permissions:
  contents: read

jobs:
  promises:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - run: curl --fail --silent --show-error --location --output stormglass.bin "${{ vars.STORMGLASS_URL }}" && chmod +x stormglass.bin
      # AppArmor on Ubuntu 24.04 restricts unprivileged user namespaces, so this runs as root.
      - run: sudo --preserve-env=GITHUB_STEP_SUMMARY ./stormglass.bin suite stormglass/promises.toml --jobs 2 --retry-harness 1
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: stormglass
          path: runs/suite-promises
