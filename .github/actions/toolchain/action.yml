name: toolchain
description: Installs Rust, micromamba and just.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
        rustup toolchain install "$version" --profile minimal --component clippy,rustfmt
        rustup default "$version"
        # Steps that need root use the same toolchain.
        echo "RUSTUP_HOME=$(rustup show home)" >>"$GITHUB_ENV"
    - uses: mamba-org/setup-micromamba@v2
    - shell: bash
      run: |
        micromamba create --yes --quiet --prefix "$RUNNER_TEMP/tools" --channel conda-forge just
        echo "$RUNNER_TEMP/tools/bin" >>"$GITHUB_PATH"
