# Runs the first two tiers of tests. The release workflow calls it too.
name: ci

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    # Real nodes need the host's cgroups and kernel modules, and a /tmp that is not on overlayfs.
    container:
      image: debian:12
      options: --privileged --init --cgroupns host
      volumes: [/tmp, "/lib/modules:/lib/modules:ro"]
    timeout-minutes: 90
    steps:
      - run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates git kmod make procps
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: bash .ci/run
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: test-results
          path: .cache/test-results
          include-hidden-files: true
