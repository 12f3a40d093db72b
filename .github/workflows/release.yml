# A tag such as v0.2.0 builds the tarball, the Debian package, the wheel, the npm packages and the image for x86-64 and
# arm64, tests them, and attaches them to a release. The image also goes to GitHub's registry; nothing goes to PyPI or npm.
# Nothing is published unless ci/test and ci/gate pass. Started by hand, the workflow publishes nothing.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  gate:
    runs-on: ubuntu-24.04
    # The tests use Debian's packages, and their namespaces need a privileged container.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    timeout-minutes: 180
    env:
      CARGO_INCREMENTAL: 0
    steps:
      - uses: actions/checkout@v7
        with:
          # The stage `compatibility` reads the commits of the releases.
          fetch-depth: 0
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # ci/servers installs most server versions and the engines with it.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: ci/gate

  package:
    strategy:
      matrix:
        # ci/package runs the binary for its man pages, so each architecture has a native runner.
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container: rust:1.100-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: ci/package dist
        env:
          MAINTAINER: ${{ vars.MAINTAINER }}
      - name: Check that the tag matches the version
        if: github.event_name == 'push'
        run: ls dist/stormglass_"${GITHUB_REF_NAME#v}"_*.deb
      - uses: actions/upload-artifact@v7
        with:
          name: packages-${{ matrix.runner }}
          path: dist/stormglass*

  install:
    needs: package
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        debian: [12, 13]
    runs-on: ${{ matrix.runner }}
    container:
      image: debian:${{ matrix.debian }}
      options: --privileged
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: packages-${{ matrix.runner }}
      - run: dpkg --install stormglass_*.deb
      - run: stormglass run raft-kv

  libraries:
    needs: package
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: packages-${{ matrix.runner }}
          path: dist
      - name: Check that the wheel has a static binary
        run: ls dist/stormglass-*manylinux*musllinux*.whl
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends redis-server python3-venv golang-go
      # Unlike the Debian package, these packages cannot install an AppArmor profile.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: ci/packages/try dist

  # The container of the job `package` has no Docker.
  image:
    needs: package
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: packages-${{ matrix.runner }}
          path: dist
      - name: Build the image, and test it with the flags of the manual
        run: |
          image=$(ci/packages/image dist/stormglass-*-linux.tar.gz)
          docker run --rm "$image" run raft-kv --backend simulated
          docker run --rm "$image" run raft-kv
          docker run --rm --cap-add SYS_ADMIN --cap-add NET_ADMIN --cap-add SYS_PTRACE --device /dev/fuse \
            --security-opt apparmor=unconfined "$image" run raft-kv --faults partition,kill,clock,disk --time-limit 60s
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.runner }}
          path: dist/stormglass-*-image.tar.gz

  publish:
    needs: [test, gate, install, libraries, image]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    timeout-minutes: 15
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: artifacts
      # Both architectures have stormglass-VERSION.tgz, so parallel downloads into one directory could mix the two.
      - name: Collect the files
        run: |
          mkdir dist
          for artifact in artifacts/*; do cp "$artifact"/* dist; done
      - name: Push one image for both architectures
        run: |
          version=${GITHUB_REF_NAME#v}
          image=ghcr.io/${GITHUB_REPOSITORY,,}:$version-base
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for machine in x86_64 aarch64; do
            docker load --input "dist/stormglass-$version-$machine-image.tar.gz"
            docker tag "stormglass:$version-base" "$image-$machine"
            docker push "$image-$machine"
          done
          docker buildx imagetools create --tag "$image" "$image-x86_64" "$image-aarch64"
      - name: Publish the files
        working-directory: dist
        run: |
          sha256sum stormglass* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" ./* --verify-tag --notes "See CHANGELOG.md before you upgrade."
