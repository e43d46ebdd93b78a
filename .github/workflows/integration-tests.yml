name: integration tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-ha-failover:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      image: rust:1-bookworm
      options: --privileged # Nodes get networks of their own.
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update && apt-get install -y python3-venv && ci/setup
      - run: tests/integration/run_integration_tests.sh ha --junitxml=ha.xml
        env:
          PHANTOM_SPLITS: 30
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: ha
          path: ha.xml
