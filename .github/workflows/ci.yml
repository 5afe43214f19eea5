# Runs .ci/run and all tests on Debian 12, the system that the tests are written for (docs/contributing/README.md).
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: ci, command: .ci/run}
          - {name: all, command: ./run test --all}
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: debian:12
      # The tests mount file systems, use loop and tun devices, make namespaces, and leave orphans to be
      # collected. They keep their files in /dev/shm if it is large and can hold programs.
      options: --privileged --init --tmpfs /dev/shm:exec,size=6g
    steps:
      - name: Install git, without which the checkout has no history
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git zstd bzip2
          git config --system --add safe.directory '*'
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/install_tools gcc cmake node
      - name: Keep the compiler cache, and the record of what passed clang-tidy
        uses: actions/cache@v5
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/peerq
          key: ${{ matrix.name }}-${{ github.sha }}
          restore-keys: ${{ matrix.name }}-
      - run: ${{ matrix.command }}
        env:
          CCACHE_COMPILERCHECK: '%compiler% --version' # each run reinstalls g++, which changes its mtime
