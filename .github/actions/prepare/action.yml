name: prepare
description: Installs what ci/setup expects in a Python image, and micromamba, and restores the build cache

runs:
  using: composite
  steps:
    - shell: bash
      run: |
        apt-get update
        apt-get install -y --no-install-recommends zstd
        export RUSTUP_HOME=/usr/local/rustup CARGO_HOME=/usr/local/cargo
        curl --proto '=https' --fail --silent --show-error https://sh.rustup.rs |
          sh -s -- -y --no-modify-path --profile minimal --default-toolchain 1.100 --component clippy,rustfmt
        printf '%s\n' "RUSTUP_HOME=$RUSTUP_HOME" "CARGO_HOME=$CARGO_HOME" >>"$GITHUB_ENV"
        echo "$CARGO_HOME/bin" >>"$GITHUB_PATH"
    # Debian 12's GCC cannot compile C23. The wrappers give GCC 16 Debian's headers and libraries.
    - uses: mamba-org/setup-micromamba@v2
      with:
        environment-name: gcc
        create-args: gcc=16 gxx=16
        micromamba-root-path: /opt/micromamba
        init-shell: none
    - shell: bash
      run: |
        for program in cc c++ gcc g++; do
          printf '#!/bin/sh\nexec /opt/micromamba/envs/gcc/bin/%s --sysroot=/ "$@"\n' "$program" >"/usr/local/bin/$program"
          chmod +x "/usr/local/bin/$program"
        done
    - uses: actions/cache@v6
      with:
        path: |
          ~/.cache/phantomdb
          /usr/local/cargo/registry
        key: ${{ github.workflow }}-${{ github.job }}-${{ runner.arch }}-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
        restore-keys: ${{ github.workflow }}-${{ github.job }}-${{ runner.arch }}-
