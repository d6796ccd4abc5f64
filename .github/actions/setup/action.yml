name: Set up Rust
description: Installs the toolchain and restores compiled dependencies
runs:
  using: composite
  steps:
    - run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt && rustup default 1.100
      shell: bash
    - uses: Swatinem/rust-cache@v2
