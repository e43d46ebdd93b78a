name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        part: [release, threads, shuffled, slow, fault, timed, seeds, mutants, conformance, isolation, upgrades]
    runs-on: ubuntu-latest
    timeout-minutes: 240
    container:
      image: python:3.15-bookworm
      options: --privileged --init --volume /dev:/dev # Tests mount loop devices and create networks.
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0 } # The part `upgrades` builds an earlier commit.
      - run: git config --global --add safe.directory "$PWD"
      - uses: ./.github/actions/prepare
      - if: matrix.part == 'conformance' || matrix.part == 'slow' || matrix.part == 'fault'
        uses: ./.github/actions/java
      - if: matrix.part == 'conformance'
        uses: actions/setup-go@v6
        with:
          go-version-file: tests/clients/go/go.mod
          cache: false
      - if: matrix.part == 'conformance' || matrix.part == 'slow' || matrix.part == 'fault'
        uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: ci/nightly ${{ matrix.part }}
        env:
          PHANTOM_SPLITS: 30
          PYTEST_ADDOPTS: --junitxml=${{ matrix.part }}.xml
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: ${{ matrix.part }}
          path: |
            ${{ matrix.part }}.xml
            test-results
          if-no-files-found: ignore
