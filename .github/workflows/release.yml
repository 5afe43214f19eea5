# Attaches the packages and their checksums to the release of a version tag (docs/contributing/releasing.md).
name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

jobs:
  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The oldest supported system, because the packages need the C library that they were built with.
    container: debian:12
    steps:
      - name: Install git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git bzip2
          git config --system --add safe.directory '*'
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          version=$(sed -n 's/^#define PEERQ_VERSION_[A-Z]* \([0-9]*\)$/\1/p' include/peerq/version.hpp |
            paste -sd .)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "the tag is $GITHUB_REF_NAME, but include/peerq/version.hpp says $version" >&2
            exit 1
          fi
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/install_tools gcc cmake
      - run: ./run package build/assets
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: build/assets
          if-no-files-found: error

  # A separate job, so that the build has no right to write to the repository.
  attach:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: packages
      - name: Compute the checksums
        run: (cd packages && sha256sum -- *) >SHA256SUMS
      - name: Attach the files, to a draft if the tag has no release yet
        run: |
          if ! gh release view "$GITHUB_REF_NAME" >/dev/null; then
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "peerq ${GITHUB_REF_NAME#v}" \
              --notes "CHANGELOG.md lists the changes, and docs/manual/node/upgrading.md says how to upgrade."
          fi
          gh release upload "$GITHUB_REF_NAME" --clobber packages/* SHA256SUMS
