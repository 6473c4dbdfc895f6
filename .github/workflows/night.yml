# Runs "make night". A runner ends a job after six hours, so each part has a job of its own. To repeat
# one on your machine, take the command from the job's log.
name: night
on:
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: night

jobs:
  part:
    name: ${{ matrix.part }}
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        # "packages" names tiers of tools/system-packages. Every job also gets those of race-full.
        include:
          - part: fuzz
          - part: search
          # Up to 0.1 seconds for each of over a thousand tests: the default of 300 times might not fit.
          - {part: sweep, variables: TIMES=100}
          - part: power-loss
          - part: simulate
          - part: torture
          - {part: silent-failures, packages: clients-full, micromamba: true}
          - part: soak
          - {part: upgrade, packages: compat}
          - {part: mutants, packages: compat}
          - {part: test-release, packages: deploy packages platforms}
          - {part: test-hosts, packages: hosts}
          - {part: test-kubernetes, packages: kubernetes, micromamba: true}
    # As in test.yml. The hosts and Kubernetes tiers also mount overlays below /tmp, which cannot have
    # their upper layers on the container's own overlay.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          fetch-depth: 0 # several parts build the previous release
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 20
      - if: matrix.micromamba
        uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
      - run: tools/system-packages install race-full ${{ matrix.packages }}
      - run: make night NIGHT_PARTS=${{ matrix.part }} ${{ matrix.variables }}
      - if: failure() && matrix.part == 'torture'
        uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: torture
          path: /tmp/doubledutch-torture*
