name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long-run:
    name: just ${{ matrix.recipe }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        # The number of the run gives each night other seeds.
        recipe:
          - simulate 300 ${{ github.run_number }}000
          - conformance 20 ${{ github.run_number }}000
          - chaos 3600 ${{ github.run_number }}
          - power-loss 50 ${{ github.run_number }}
          - crash
          - fuzz all 300
          - fuzz-kafka 1800
          - kafka-systems
          - test-guards
          - upgrade
          - deny
    steps:
      - uses: actions/checkout@v5
        with:
          # `just upgrade` builds the earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/toolchain
      - run: sudo --preserve-env env "PATH=$PATH" just ${{ matrix.recipe }}
      - uses: actions/upload-artifact@v4
        if: ${{ failure() && startsWith(matrix.recipe, 'fuzz all') }}
        with:
          name: fuzz-inputs
          path: fuzz/artifacts
