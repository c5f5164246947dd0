# Runs the CI tier and the release check on the oldest supported Node version and on the recommended one.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        node: [20, 26]
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      # Go builds the etcd with which the tests compare MetaStore.
      - uses: actions/setup-go@v6
        with:
          go-version-file: test/compatibility/etcd-suites/go.mod
          cache-dependency-path: test/**/go.sum
      - run: npm ci --ignore-scripts
      - run: bash .ci/run
      - run: npm run release:check
