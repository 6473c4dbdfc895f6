# Runs the checks and each test tier in a job of its own. docs/contribute/testing.md describes them.
name: test
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  tier:
    name: ${{ matrix.tier }}
    runs-on: ubuntu-latest
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        tier: [modules, test, race, check, long, clients, compat, check-full, race-full, long-full, clients-full, compat-full, mac, deploy, packages, platforms]
    # .ci/run installs Debian packages. Fault injection needs namespaces, mounts and ptrace.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # the compat tier builds the previous release
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # The TypeScript client runs on Node.js 18, which Debian 12 has, but the test tools need 20.
      - if: matrix.tier != 'modules' && matrix.tier != 'test' && matrix.tier != 'race'
        uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 20
      # Only the build cache is kept, so that every run shows that the modules can be downloaded.
      - if: matrix.tier != 'modules'
        uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: /tmp/go-build-cache
          key: go-build-${{ matrix.tier }}-${{ github.sha }}
          restore-keys: go-build-${{ matrix.tier }}-
      - run: .ci/run "$TIER"
        env:
          GOCACHE: /tmp/go-build-cache
          TIER: ${{ matrix.tier }}
