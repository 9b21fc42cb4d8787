# Builds, signs and publishes the release that a tag names. CONTRIBUTING.md lists the required repository settings.
# Each job has one privilege: the build sees no secret, and the jobs that have the key cannot publish.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions: {}

concurrency: release

defaults:
  run:
    shell: bash

env:
  GH_REPO: ${{ github.repository }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml
    permissions:
      contents: read

  nightly:
    uses: ./.github/workflows/nightly.yml
    permissions:
      contents: read

  # Nothing is signed before all tests have passed. The packages contain the signed keyring, so it precedes the build.
  keyring:
    needs: [ci, nightly]
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Sign the keyring
        env:
          ARMORED_KEY: ${{ secrets.SIGNING_KEY }}
          SIGNING_PASSPHRASE: ${{ secrets.SIGNING_PASSPHRASE }}
        run: SIGNING_KEY=<(printenv ARMORED_KEY) tools/release/sign-keyring "${GITHUB_REF_NAME#v}" keyring
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: keyring
          path: keyring

  build:
    needs: keyring
    runs-on: ubuntu-24.04
    container: debian:12
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates git make
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: go.mod
          cache: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: keyring
          path: /tmp/keyring
      - name: Build
        run: |
          test "v$(tools/release/version)" = "$GITHUB_REF_NAME"
          make release RELEASE_KEYRING=/tmp/keyring/release-keyring.asc \
            RELEASE_URL="$GITHUB_SERVER_URL/$GH_REPO/releases/download/$GITHUB_REF_NAME"
      - name: Add the sources of the LGPL libraries in runc
        working-directory: dist
        run: |
          sed -i 's/^Types: deb$/Types: deb deb-src/' /etc/apt/sources.list.d/debian.sources
          echo 'deb-src http://deb.debian.org/debian trixie main' >/etc/apt/sources.list.d/trixie.list
          apt-get update
          apt-get source --download-only libseccomp/trixie "glibc=$(dpkg-query -W -f '${source:Version}' libc6-dev)"
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: unsigned
          path: dist

  sign:
    needs: build
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: sudo tools/setup --sign
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: unsigned
          path: dist
      # GitHub Pages allows 1 GB, so the repositories have only this release and the highest other one.
      - name: Download the previous release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          tag=$(gh release list --exclude-drafts --exclude-pre-releases --json tagName --jq '.[].tagName' |
            awk '$0 != ENVIRON["GITHUB_REF_NAME"]' | sort --version-sort | tail -n 1)
          if [ -n "$tag" ]; then
            gh release download "$tag" --dir previous --pattern 'SHA256SUMS*' --pattern '*.deb' --pattern '*.rpm'
          fi
      - name: Sign
        env:
          ARMORED_KEY: ${{ secrets.SIGNING_KEY }}
          SIGNING_PASSPHRASE: ${{ secrets.SIGNING_PASSPHRASE }}
        run: |
          SIGNING_KEY=$(mktemp)
          export SIGNING_KEY
          trap 'rm "$SIGNING_KEY"' EXIT
          printenv ARMORED_KEY >"$SIGNING_KEY"
          tools/release/sign dist
          releases=(dist)
          if [ -e previous/SHA256SUMS.asc ]; then releases+=(previous); fi
          tools/release/repository site "${releases[@]}"
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: signed
          path: dist
      - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          path: site

  publish:
    needs: sign
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: signed
      - env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$PRERELEASE" --notes 'See CHANGELOG.md.' ./*

  # A prerelease stays out of the repositories, because "apt upgrade" would install it.
  repositories:
    needs: publish
    if: ${{ !contains(github.ref_name, '-') }}
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
