# .github/workflows/stormglass.yml of a project that tests itself with Stormglass. The variable STORMGLASS_URL says where
# the program is to be had: one file, as `cargo build --release` makes it.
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
      # Ubuntu lets only programs that are named make user namespaces; root needs none.
      - run: sudo --preserve-env=GITHUB_STEP_SUMMARY ./stormglass.bin suite stormglass/promises.toml --jobs 2 --retry-harness 1
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: stormglass
          path: runs/suite-promises
