# GitHub Actions. Copy it to .github/workflows/release.yml.
#
# A tag such as v0.2.0 builds the packages, tests them on Debian 12 and 13, and publishes them.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  package:
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: ci/package dist
      - name: Check that the tag matches the version
        run: ls dist/stormglass_"${GITHUB_REF_NAME#v}"_*.deb
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: dist

  install:
    needs: package
    runs-on: ubuntu-24.04
    strategy:
      matrix:
        debian: [12, 13]
    container:
      image: debian:${{ matrix.debian }}
      options: --privileged
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: packages
      - run: dpkg --install stormglass_*.deb
      - run: stormglass run raft-kv

  publish:
    needs: install
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: dist
      - run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --notes "See CHANGELOG.md before you upgrade."
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
