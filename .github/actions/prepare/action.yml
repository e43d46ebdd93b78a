name: prepare
description: Installs what ci/setup expects in a Rust image, and restores the build cache

runs:
  using: composite
  steps:
    - shell: bash
      run: |
        apt-get update
        apt-get install -y --no-install-recommends python3-venv zstd
        rustup component add clippy rustfmt
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/phantomdb
          /usr/local/cargo/registry
        key: ${{ github.workflow }}-${{ github.job }}-${{ runner.arch }}-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
        restore-keys: ${{ github.workflow }}-${{ github.job }}-${{ runner.arch }}-
