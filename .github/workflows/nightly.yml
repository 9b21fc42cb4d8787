# Runs each part of "make nightly" as a job of its own. The release workflow calls it too.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  parts:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          parts=$(make nightly-parts | jq --raw-input . | jq --slurp --compact-output .)
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  part:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.parts) }}
    runs-on: ubuntu-24.04
    # Real nodes need the host's cgroups and kernel modules, and a /tmp that is not on overlayfs.
    container:
      image: debian:12
      options: --privileged --init --cgroupns host
      volumes: [/tmp, "/lib/modules:/lib/modules:ro"]
    timeout-minutes: 120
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
      - run: make nightly PARTS="$PART"
        env:
          PART: ${{ matrix.part }}
