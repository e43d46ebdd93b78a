name: integration-tests

on:
  push:
  pull_request:
  schedule:
    - cron: "43 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: integration-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

# Containers are privileged so that the tests can create their network namespace.
jobs:
  test-basic-integration:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container: { image: "python:3.15-bookworm", options: --privileged --init }
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/acceptance
        with: { arguments: coverage basic }

  test-redis-cache:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    container: { image: "python:3.15-bookworm", options: --privileged --init }
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/acceptance
        with: { arguments: coverage cache }

  test-citus-sharding:
    if: github.event_name != 'pull_request'
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container: { image: "python:3.15-bookworm", options: --privileged --init }
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/acceptance
        with: { arguments: sharding }

  test-ha-failover:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: python:3.15-bookworm
      options: --privileged --init --volume /dev:/dev # Tests create networks.
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/acceptance
        with: { arguments: ha --destructive }

  test-performance:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: { image: "python:3.15-bookworm", options: --privileged --init }
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/acceptance
        with: { arguments: performance, build: --release }
      # A failed job saves no cache, so this restores the ratios of the last run that passed.
      - uses: actions/cache@v6
        with:
          path: last-ratios.json
          key: ratios-${{ github.run_id }}
          restore-keys: ratios-
      - uses: ./.github/actions/java
      - name: Compare the ratios with those of the last run
        shell: bash
        run: |
          [ -e last-ratios.json ] || echo '{}' >last-ratios.json
          rm -r test-results
          ci/bench --against last-ratios.json
          cp test-results/ratios.json last-ratios.json
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: benchmarks
          path: test-results
          if-no-files-found: ignore

  test-summary:
    if: always()
    needs: [test-basic-integration, test-redis-cache, test-citus-sharding, test-ha-failover, test-performance]
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/download-artifact@v8
        with: { path: results, merge-multiple: true }
      - name: Gather the reports
        env:
          JOBS: ${{ toJSON(needs) }}
        run: |
          mkdir -p results
          {
            printf '| Job | Result |\n| --- | --- |\n'
            jq -r 'to_entries[] | "| \(.key) | \(.value.result) |"' <<<"$JOBS"
            echo
            find results -maxdepth 1 -name '*.md' -exec cat {} \; -exec echo \;
          } >>"$GITHUB_STEP_SUMMARY"
          jq -e 'all(.[]; .result == "success" or .result == "skipped")' <<<"$JOBS"
