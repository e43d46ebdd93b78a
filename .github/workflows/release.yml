# Builds the manylinux wheels and the source archive, and tests each wheel on its own architecture.
# They are kept as artefacts. Nothing is published.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  wheel:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { arch: x86_64, runner: ubuntu-24.04 }
          - { arch: aarch64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: PyO3/maturin-action@v1
        with:
          target: ${{ matrix.arch }}
          manylinux: "2_28"
          container: quay.io/pypa/manylinux_2_28_${{ matrix.arch }}
          rust-toolchain: "1.100"
          before-script-linux: dnf install -y clang-devel # The SQL parser's bindings need libclang.
          args: --locked --profile wheel --interpreter python3.15 --out dist
      - uses: actions/upload-artifact@v7
        with:
          name: wheel-${{ matrix.arch }}
          path: dist
          if-no-files-found: error

  sdist:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: PyO3/maturin-action@v1
        with: { command: sdist, args: --out dist }
      - uses: actions/upload-artifact@v7
        with:
          name: sdist
          path: dist
          if-no-files-found: error

  test:
    needs: wheel
    strategy:
      fail-fast: false
      matrix:
        include:
          - { arch: x86_64, runner: ubuntu-24.04 }
          - { arch: aarch64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      image: python:3.15-bookworm
      options: --privileged --init --volume /dev:/dev # Tests mount loop devices and create networks.
    env:
      PYTEST_ADDOPTS: --quiet --numprocesses=4 --dist=loadfile
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
      - uses: actions/download-artifact@v8
        with: { name: "wheel-${{ matrix.arch }}", path: dist }
      - run: ci/setup --no-wheel && .venv/bin/pip install --no-deps dist/*.whl
      - run: .venv/bin/pytest --lane check --junitxml=test-results/unit.xml tests/unit
      - run: .venv/bin/pytest --lane test --junitxml=test-results/default.xml tests
      - run: .venv/bin/phantomdb demo
      - run: tests/integration/run_integration_tests.sh distributed
        env: { PYTEST_ADDOPTS: "" }
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: tests-${{ matrix.arch }}
          path: test-results
          if-no-files-found: ignore
