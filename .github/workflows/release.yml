name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/checks.yml

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag names the version in Cargo.toml
        run: grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: ./.github/actions/toolchain
      - run: |
          sudo apt-get update
          sudo apt-get install --yes debian-archive-keyring gcc-aarch64-linux-gnu mmdebstrap qemu-user-static rpm
          rustup target add aarch64-unknown-linux-gnu
          cargo install --locked cargo-cyclonedx
      - run: just release
      - run: sudo --preserve-env env "PATH=$PATH" just release-test
      - uses: actions/upload-artifact@v4
        with:
          name: release-packages
          path: target/packages

  image:
    needs: packages
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: release-packages
          path: target/packages
      - name: Build the image from the binary of the packages
        run: |
          version=${GITHUB_REF_NAME#v}
          name=highwater-$version-linux-$(uname -m)
          tar --extract --file "target/packages/$name.tar.gz" --directory target
          HIGHWATER_BINARY=target/$name/bin/highwater deploy/image "highwater:$version"
          docker run --rm "highwater:$version" --version
          docker save --output "target/$name.image.tar" "highwater:$version"
          gzip "target/$name.image.tar"
      - uses: actions/upload-artifact@v4
        with:
          name: release-image-${{ matrix.runner }}
          path: target/*.image.tar.gz

  draft:
    needs: [checks, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          pattern: release-*
          merge-multiple: true
      - name: Attach the files to a draft of the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum -- *.image.tar.gz >>SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." ./*
