# Runs the CI tier and the release check.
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
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          cache: npm
      # Go builds the etcd with which the tests compare MetaStore.
      - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version-file: test/compatibility/etcd-suites/go.mod
          cache-dependency-path: test/**/go.sum
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      # The runner already has Chromium, PowerShell, OpenSSL, curl and jq.
      - name: Install the programs that the suites need
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends age fish fuse3 zsh
      - run: npm ci --ignore-scripts
      # This check comes first, because the next step leaves files that belong to root.
      - run: npm run release:check
      - name: Run the CI tier as root, which disk faults and namespaces need
        shell: bash
        run: |
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
          sudo --preserve-env env "PATH=$PATH" bash .ci/run | tee "$RUNNER_TEMP/ci.log"
      - name: Check that no test was skipped
        run: |
          if grep '^skipped: ' "$RUNNER_TEMP/ci.log"; then
            echo "::error::These tests did not run. Install what they need in this workflow."
            exit 1
          fi
